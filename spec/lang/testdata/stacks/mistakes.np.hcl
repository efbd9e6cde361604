novaplan { stack = "shop" }
zone "own" {}
aggregate "own" {}
pool "own" { path = "/own" }
scheduler {}
migration {}
quota "shop" { instances = 1000 }
image "local" { source = "/images/debian.qcow2" }
removed { from = instance.old }
instance "unknown" {
  flavor       = flavor.secret
  image        = image.debain
  rescue_image = "tools"
  zone         = zone.az[0]
  host         = host.kvm["b"]
  pool         = fast
}
instance "unfit" {
  flavor          = flavor.small
  image           = image.debian
  security_groups = [security_group.many]
  nic {
    network  = network.lan
    fixed_ip = "10.1.0.1"
  }
}
network "storage" { bridge = "br-storage" }
instance "patched" {
  flavor = flavor.large
  xml_patch { remove = "/domain/devices/rng" }
}
