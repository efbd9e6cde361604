scheduler {
  pci_alias "gpu" { vendor_id = "10DE" }
  pci_alias "gpu" { vendor_id = "1002" }
  pci_alias "nic" {
    product_id  = "154c"
    device_type = "type-VF"
    numa_policy = "socket"
  }
}

host "kvm" {
  count             = 2
  uri               = "sim://kvm${count.index}"
  cpu_dedicated_set = "4-15,^${8 + count.index}"
  cpu_shared_set    = 1
  capacity {
    numa_nodes    = 2
    threads       = 2
    huge_pages_2m = 512
    huge_pages_1g = 2
  }
  reserved_huge_pages {
    node  = 1
    size  = 2048
    count = 64
  }
  device_spec { address = "3B:0${count.index}.*" }
  device_spec {
    vendor_id  = "8086"
    product_id = "154c"
  }
}
