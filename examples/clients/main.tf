# A project's own network with two servers, for OpenTofu or Terraform. The login comes from OS_CLOUD or the OS_* variables.

terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack", version = "~> 3.4" }
  }
}

variable "flavor" { default = "m1.tiny" }
variable "data_gib" { default = 1 }

data "openstack_images_image_v2" "debian" {
  name        = "debian"
  most_recent = true
}

resource "openstack_compute_keypair_v2" "deploy" {
  name       = "deploy"
  public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA replace-me"
}

resource "openstack_networking_network_v2" "back" {
  name           = "back"
  admin_state_up = true
  tags           = ["shop"]
}

resource "openstack_networking_subnet_v2" "back" {
  name            = "back"
  network_id      = openstack_networking_network_v2.back.id
  cidr            = "192.168.199.0/24"
  dns_nameservers = ["192.168.199.2"]
  tags            = ["shop"]

  allocation_pool {
    start = "192.168.199.100"
    end   = "192.168.199.200"
  }
}

resource "openstack_networking_secgroup_v2" "shop" {
  name        = "shop"
  description = "SSH from the office, HTTPS, and everything among the members"
  tags        = ["shop"]
}

resource "openstack_networking_secgroup_rule_v2" "tcp" {
  for_each          = { 22 = "192.0.2.7/24", 443 = "0.0.0.0/0" }
  security_group_id = openstack_networking_secgroup_v2.shop.id
  direction         = "ingress"
  ethertype         = "IPv4"
  protocol          = "tcp"
  port_range_min    = each.key
  port_range_max    = each.key
  remote_ip_prefix  = each.value
}

resource "openstack_networking_secgroup_rule_v2" "members" {
  security_group_id = openstack_networking_secgroup_v2.shop.id
  direction         = "ingress"
  ethertype         = "IPv4"
  remote_group_id   = openstack_networking_secgroup_v2.shop.id
}

resource "openstack_compute_servergroup_v2" "apart" {
  name     = "apart"
  policies = ["anti-affinity"]
}

resource "openstack_compute_instance_v2" "web" {
  name            = "web"
  image_id        = data.openstack_images_image_v2.debian.id
  flavor_name     = var.flavor
  key_pair        = openstack_compute_keypair_v2.deploy.name
  security_groups = ["default", openstack_networking_secgroup_v2.shop.name]
  user_data       = "#cloud-config\npackages: [nginx]\n"
  metadata        = { role = "web" }
  tags            = ["shop", "front"]

  network { name = "lan" }
  network { uuid = openstack_networking_subnet_v2.back.network_id }
  scheduler_hints { group = openstack_compute_servergroup_v2.apart.id }
}

resource "openstack_networking_port_v2" "db" {
  name               = "db"
  network_id         = openstack_networking_network_v2.back.id
  admin_state_up     = true
  security_group_ids = [openstack_networking_secgroup_v2.shop.id]
  tags               = ["shop"]

  fixed_ip {
    subnet_id  = openstack_networking_subnet_v2.back.id
    ip_address = "192.168.199.10"
  }
}

resource "openstack_compute_instance_v2" "db" {
  name        = "db"
  flavor_name = "m1.tiny"

  block_device {
    uuid                  = data.openstack_images_image_v2.debian.id
    source_type           = "image"
    destination_type      = "volume"
    volume_size           = 2
    boot_index            = 0
    delete_on_termination = true
  }

  network { port = openstack_networking_port_v2.db.id }
  scheduler_hints { group = openstack_compute_servergroup_v2.apart.id }
}

resource "openstack_blockstorage_volume_v3" "data" {
  name                 = "data"
  description          = "the database's files"
  size                 = var.data_gib
  enable_online_resize = true
  metadata             = { backup = "daily" }
}

resource "openstack_compute_volume_attach_v2" "data" {
  instance_id = openstack_compute_instance_v2.db.id
  volume_id   = openstack_blockstorage_volume_v3.data.id
}

output "db_address" { value = openstack_compute_instance_v2.db.access_ip_v4 }
