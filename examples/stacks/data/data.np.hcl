novaplan { stack = "data" }

flavor "roomy" {
  vcpus  = 4
  ram    = "16GiB"
  disk   = "40GiB"
  shared = true # The other teams may use it too.
}

instance "db" {
  flavor = flavor.roomy
  image  = image.debian
  pool   = pool.vms

  nic { network = network.lan }
}
