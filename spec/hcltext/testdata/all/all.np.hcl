# Everything whose form in the language differs from that in package spec.
scheduler {
  cpu_allocation_ratio = 2.5
  weigher "ram" { multiplier = -1 }
  external         = "http://127.0.0.1:8790/"
  external_timeout = "2s"
  weigher "external" { multiplier = 2 }
  filter "fast" {
    condition     = request.metadata.disk != "fast" || candidate.labels["disk type"] == "ssd"
    error_message = "has \"${candidate.labels.disk}\""
  }
  filter "plain" { condition = true }
  weigher "off" {
    value      = -(candidate.ram - candidate.used_ram)
    multiplier = 0
  }
}
migration {
  auto_converge = false
  timeout       = "1h30m"
}
fencing {
  enabled  = true
  patience = "90s"
  leases   = "/leases"
}
quota "shop" {
  instances = 0
  ram       = "1500MiB"
  disk      = 20
}
quota "lab" {}
quota "*" {
  addresses           = 4
  trash               = "8GiB"
  spec_size           = "unlimited"
  networks            = 3
  network_vlan_ranges = ["trunk:100:199"]
  max_retention       = "720h"
  max_timeout         = "1h"
  min_backup_interval = "5m"
  max_priority        = 5
  share               = true
  backup_folders      = true
  hold_hosts          = true
  physical_networks   = ["a"]
}
zone "z" { shared = true }
host "a" {
  shared = false
  uri    = "sim://a"
  labels = { "odd key" = "\"$${x} %%{y} \\ \n\t ü" }
  capacity { ram = 1500 }
  fence {
    agent   = "fence_ipmilan"
    options = { password = "canary" }
  }
  fence {
    agent   = "fence_apc"
    options = { password = "canary" }
    level   = 2
  }
}
flavor "m1.small" {
  vcpus = 1
  ram   = 512
}
image "i" {
  source = "https://ann:canary@images.example/i.qcow2"
  precache {}
}
network "lan" {
  bridge          = "br0"
  cidr            = "10.0.0.0/24"
  allocation_pool = ["10.0.0.10", "10.0.0.99"]
}
security_group "web" {
  ingress {
    protocol    = "tcp"
    ports       = [80, "8000-8099"]
    cidr_blocks = ["10.0.0.0/8"]
  }
}
security_group "closed" {
  egress { cidr_blocks = [] }
  ingress {
    protocol        = "icmp"
    icmp_type       = 3
    icmp_code       = 0
    ip_version      = 4
    self            = true
    security_groups = [security_group.web]
  }
}
volume "data" {
  count = 2
  size  = 1
}
snapshot "s" { instance = instance.web[0] }
instance "web" {
  count           = 2
  name            = "www${count.index}"
  flavor          = flavor["m1.small"]
  image           = image.i
  user_data       = "#!canary"
  locked          = count.index == 1
  trash_retention = "0s"
  security_groups = [security_group.web]
  nic { network = network.lan }
  nic "second" {
    network       = network.lan
    port_security = false
  }
  attach { volume = volume.data[count.index] }
  backup { interval = "24h" }
  resize { confirm = "manual" }
  update { min_healthy_time = "0s" }
  config_drive { format = "iso9660" }
  lifecycle { ignore_changes = [image] }
}
moved {
  from = instance.old
  to   = instance.web
}
removed {
  from = instance.gone
  lifecycle { destroy = false }
}

network "segment" {
  physical_network = "trunk"
  segmentation_id  = 300
}
