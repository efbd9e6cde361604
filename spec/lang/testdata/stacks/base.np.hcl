novaplan {
  fleet = "prod"
  stack = "base"
}
zone "az" {
  count  = 3
  shared = count.index > 0
}
host "kvm" {
  for_each = toset(["a", "b"])
  uri      = "sim://${each.key}"
  zone     = zone.az[1]
  shared   = each.key == "a"
}
pool "fast" { path = "/fast" }
pool "slow" { path = "/slow" }
flavor "small" {
  vcpus = 1
  ram   = 512
  disk  = 5
}
flavor "large" {
  vcpus = 4
  ram   = 4096
  disk  = 40
}
flavor "secret" {
  vcpus  = 64
  ram    = 4096
  shared = false
}
image "debian" {
  source   = "/debian.qcow2"
  min_disk = 10
}
network "lan" {
  bridge = "br0"
  cidr   = "10.0.0.0/24"
}
security_group "many" {
  ingress {
    protocol = "tcp"
    ports    = range(1, 200)
  }
}
quota "shop" {
  instances = 0
  ram       = "2GiB"
  disk      = 100
}
quota "teams" {
  for_each = { lab = 2, ops = null }
  vcpus    = each.value
  volumes  = 7
}
