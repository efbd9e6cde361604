flavor "small" {
  vcpus = 1
  ram   = 64
  disk  = 1
}
image "linux" { source = "/linux.qcow2" }
security_group "web" {
  ingress {
    protocol    = "tpc"
    ports       = [80, "8000-7000"]
    cidr_blocks = ["10.0.0.5/8"]
  }
  ingress { ports = [0] }
  ingress { ports = [80] }
  ingress {
    protocol    = "icmp"
    cidr_blocks = ["fd00::/8"]
  }
  ingress { from_port = 80 }
  ingress { cidr_blocks = ["10.0.0"] }
}
security_group "many" {
  ingress {
    protocol    = "tcp"
    ports       = range(1, 200)
  }
}
instance "db" {
  flavor          = flavor.small
  image           = image.linux
  security_groups = ["web", security_group.wbe]
}
instance "app" {
  flavor          = flavor.small
  image           = image.linux
  security_groups = security_group.many
}
instance "all" {
  flavor          = flavor.small
  image           = image.linux
  security_groups = [security_group.many]
}
security_group "rich" {
  ingress { protocol = 256 }
  ingress { icmp_type = 8 }
  ingress { icmp_code = 0 }
  ingress { ip_version = 5 }
  ingress { security_groups = [security_group.nobody] }
}
