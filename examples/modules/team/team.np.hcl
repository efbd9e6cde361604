# What one team gets: a database, and web servers that prefer different hosts.

variable "title" { type = string }

variable "web_servers" {
  type    = number
  default = 2
}

# A variable without a type can hold a reference to a block.
variable "flavor" {}
variable "image" {}
variable "network" {}

server_group "web" { policy = "soft-anti-affinity" }

instance "db" {
  flavor = var.flavor
  image  = var.image
  nic { network = var.network }
}

instance "web" {
  count      = var.web_servers
  flavor     = var.flavor
  image      = var.image
  group      = server_group.web
  user_data  = templatefile("web.yaml.tftpl", { title = var.title }) # beside this file
  depends_on = [instance.db]
  nic { network = var.network }
}

check "spread" {
  assert {
    condition     = length(distinct(instance.web[*].host.name)) >= min(var.web_servers, 2)
    error_message = "All web servers of ${var.title} are on one host."
  }
}

output "web_ips" { value = instance.web[*].nic[0].fixed_ip }
