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

instance "shared" {
  count  = 2
  flavor = flavor.small
  image  = image.linux
  pool   = pool.nfs
  replica {}
}

volume "data" {
  size = 1
  pool = pool.nfs
}

instance "shared_volume" {
  flavor = flavor.small
  image  = image.linux
  pool   = pool.local
  attach { volume = volume.data }
  replica {}
}
