variable "stack" { default = "shop" }
novaplan { stack = var.stack }

flavor "small" {
  vcpus  = flavor.large.vcpus / 2
  ram    = 1024
  shared = true
}
server_group "web" { policy = "anti-affinity" }
volume "data" {
  size = 1
  pool = pool.slow
}
instance "db" {
  flavor  = flavor.large
  image   = image.debian
  pool    = pool.fast
  zone    = zone.az[1]
  host    = host.kvm["a"]
  attach { volume = volume.data }
  nic {
    network  = network.lan
    fixed_ip = cidrhost(network.lan.cidr, 9)
  }
}
instance "web" {
  count          = 2
  flavor         = flavor[["small", "large"][count.index]]
  image          = image.tools
  pool           = pool.fast
  zone           = zone.az[count.index + 1]
  group          = server_group.web
  depends_on     = [instance.db]
  different_host = [instance.db]
}
snapshot "first" { instance = instance.web[0] }
moved {
  from = instance.www
  to   = instance.web
}
removed {
  from    = volume.old
  destroy = true
}
output "flavors" { value = keys(flavor) }
output "hosts" { value = instance.web[*].host.name }
output "db" {
  value = [instance.db.address, instance.db.host.zone.name, instance.db.flavor.ram, instance.db.nic[0].network.cidr]
}
