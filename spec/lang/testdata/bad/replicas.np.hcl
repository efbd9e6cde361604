host "a" { uri = "qemu:///system" }
flavor "small" {
  vcpus = 1
  ram   = 512
  disk  = 1
}
image "linux" { source = "/linux.qcow2" }
pool "local" { path = "/srv/local" }
pool "nfs" {
  path   = "/srv/nfs"
  shared = true
}

instance "good" {
  flavor       = flavor.small
  image        = image.linux
  pool         = pool.local
  on_host_loss = "restore"
  replica {}
}

instance "values" {
  flavor = flavor.small
  image  = image.linux
  pool   = pool.local
  replica {
    interval = "5s"
    max_age  = "0s"
  }
}

instance "always_too_old" {
  flavor = flavor.small
  image  = image.linux
  pool   = pool.local
  replica { max_age = "1m" }
}
