# A fleet with a placement policy of its own. Start the external scheduler, and plan:
#
#   python3 examples/scheduler/scheduler.py &
#   novaplan plan examples/scheduler
#   novaplan explain 'instance.db[0]' examples/scheduler

variable "scheduler_url" {
  type    = string
  default = "http://127.0.0.1:8790/"
}

locals {
  hosts = {
    a = { disk = "ssd", rack = "r1", generation = "4" }
    b = { disk = "ssd", rack = "r2", generation = "5" }
    c = { disk = "ssd", rack = "r3", generation = "5" }
    d = { rack = "r2" }
  }
}

scheduler {
  filter "fast_disk" {
    condition     = request.metadata.disk != "fast" || candidate.labels.disk == "ssd"
    error_message = "wants disk=fast, host has disk=${candidate.labels.disk}"
  }

  weigher "newest" {
    value      = coalesce(candidate.labels.generation, 0)
    multiplier = 0.5
  }

  external = var.scheduler_url
}

host "kvm" {
  for_each = local.hosts
  uri      = "sim://${each.key}"
  labels   = each.value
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

instance "db" {
  count    = 2
  flavor   = flavor.small
  image    = image.debian
  metadata = { disk = "fast" }
}

instance "web" {
  count  = 3
  flavor = flavor.small
  image  = image.debian
}
