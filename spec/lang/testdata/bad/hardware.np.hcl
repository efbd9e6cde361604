scheduler {
  pci_alias "a:b" { vendor_id = "0x10de" }
  pci_alias "gpu" { numa_policy = "required" }
  pci_alias "gpu" {}
}
host "values" {
  uri               = "sim://a"
  cpu_dedicated_set = "7-4"
  cpu_shared_set    = "^0"
  device_spec {}
  device_spec { address = "3b:00" }
  reserved_huge_pages {
    size  = "large"
    count = 1
  }
}
host "together" {
  uri                = "sim://b"
  cpu_dedicated_set  = "2-7"
  cpu_shared_set     = "0-3"
  reserved_host_cpus = 1
  capacity {
    ram           = "4GiB"
    huge_pages_1g = 5
  }
}
flavor "f" {
  vcpus       = 2
  ram         = 512
  extra_specs = { "hw:cpu_polcy" = "dedicated", "hw:mem_page_size" = "2M", "hw:cpu_cores" = 0 }
}
image "i" {
  source     = "https://example.com/i.qcow2"
  properties = { hw_numa_nodes = "two" }
}
