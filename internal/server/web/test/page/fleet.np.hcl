# The fleet of tasks.js. Simulated guests move at 1 GiB/s, so those of block "db" take minutes and the others a moment.

migration { parallel_per_host = 1 }

zone "north" {}
zone "south" {}
zone "vault" {}

host "north" {
  count                = 3
  name                 = "kvm-n${count.index + 1}"
  uri                  = "sim://kvm-n${count.index + 1}"
  zone                 = zone.north
  labels               = { rack = "r${count.index + 1}" }
  reserved_host_memory = "4GiB"
}

host "kvm-s1" {
  uri  = "sim://kvm-s1"
  zone = zone.south
  capacity { ram = "4GiB" }
}

host "kvm-s2" {
  uri  = "sim://kvm-s2"
  zone = zone.south
  capacity { ram = "4GiB" }
}

host "kvm-v1" {
  uri  = "sim://kvm-v1"
  zone = zone.vault
  capacity { ram = "2TiB" }
}

host "kvm-v2" {
  uri  = "sim://kvm-v2"
  zone = zone.vault
  capacity { ram = "2TiB" }
}

pool "vms" {
  path   = "/srv/vms"
  shared = true
}

flavor "size" {
  for_each = { small = "512MiB", large = "24GiB", huge = "512GiB" }
  vcpus    = 2
  ram      = each.value
  disk     = "20GiB"
}

image "debian" { source = "https://images.example.org/debian-13.qcow2" } # never fetched in a simulation

network "lan" {
  bridge          = "br0"
  cidr            = "10.20.0.0/24"
  allocation_pool = ["10.20.0.100", "10.20.0.199"]
}

instance "web" {
  count     = 3
  flavor    = flavor.size["small"]
  image     = image.debian
  zone      = zone.south
  metadata  = { team = "shop" }
  user_data = "#cloud-config\npassword: hunter2\n"
  nic { network = network.lan }
}

instance "worker" {
  count    = 6
  flavor   = flavor.size["large"]
  image    = image.debian
  zone     = zone.north
  metadata = { team = "data" }
  nic { network = network.lan }
}

instance "db" {
  count  = 4
  flavor = flavor.size["huge"]
  image  = image.debian
  zone   = zone.vault
  nic { network = network.lan }
}

instance "ledger" {
  flavor = flavor.size["large"]
  image  = image.debian
  zone   = zone.north
  locked = "audit until Friday"
  nic { network = network.lan }
}

instance "spare" {
  flavor = flavor.size["small"]
  image  = image.debian
  zone   = zone.north
  state  = "stopped"
  nic { network = network.lan }
}
