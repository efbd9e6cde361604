novaplan { stack = "lab" }

instance "web" { # The shop has a block of this name too.
  flavor = flavor.roomy
  image  = image.debian
  pool   = pool.vms

  nic { network = network.lan }
}
