novaplan { stack = "shop" }

variable "webs" { default = 2 }

instance "web" {
  count  = var.webs
  flavor = flavor.small
  image  = image.debian
  pool   = pool.vms

  nic { network = network.lan }
}

output "addresses" { value = [for web in instance.web : web.nic[0].fixed_ip] }
