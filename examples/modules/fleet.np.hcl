# Two teams from one module, on three simulated hosts, and checks that guard the fleet. Start with
#
#   novaplan apply examples/modules
#
# then give a team 21 web servers below and look at `novaplan plan`.

host "kvm" {
  for_each = toset(["a", "b", "c"])
  uri      = "sim://kvm-${each.key}"

  capacity {
    vcpus = 16
    ram   = "32GiB"
    disk  = "2TiB"
  }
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
  bridge          = "br0"
  cidr            = "10.20.0.0/24"
  gateway         = "10.20.0.1"
  allocation_pool = ["10.20.0.100", "10.20.0.199"]
}

module "team" {
  source   = "./team"
  for_each = { shop = 2, wiki = 1 }

  title       = each.key
  web_servers = each.value
  flavor      = flavor.small
  image       = image.debian
  network     = network.lan
}

check "headroom" {
  on_failure = "block"
  assert {
    condition     = plan.headroom["small"].one_host_lost >= 2
    error_message = "With one host lost, only ${plan.headroom["small"].one_host_lost} more small instances would fit."
  }
}

output "web" {
  value = { for name, team in module.team : name => team.web_ips }
}
