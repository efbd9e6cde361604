# The host stack. It shares all its blocks with the teams, and sets their quotas.

host "kvm" {
  for_each = toset(["a", "b", "c"])
  name     = "kvm-${each.key}"
  uri      = "sim://kvm-${each.key}"
  mode     = contains(var.drain, each.key) ? "drain" : "active"

  capacity {
    vcpus = 16
    ram   = "64GiB"
    disk  = "500GiB"
  }
}

variable "drain" {
  type    = list(string)
  default = []
}

pool "vms" {
  path   = "/srv/vms"
  shared = true
}

flavor "small" {
  vcpus = 2
  ram   = "4GiB"
  disk  = "20GiB"
}

image "debian" {
  source   = "https://images.example.org/debian-13.qcow2" # never fetched in a simulation
  checksum = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
}

network "lan" {
  bridge  = "br0"
  cidr    = "10.20.0.0/24"
  gateway = "10.20.0.1"
}

instance "dns" {
  flavor = flavor.small
  image  = image.debian
  pool   = pool.vms

  nic { network = network.lan }
}

quota "*" { # for every team
  instances = 4
  ram       = "24GiB"
}

quota "data" {
  share = true
}
