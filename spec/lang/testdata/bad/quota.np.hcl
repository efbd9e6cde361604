quota "shop" {
  instances = -1
  vcpus     = 1.5
  ram       = "lots"
  cores     = 4
}
quota "shop" {}
quota "a team" {}
quota "teams" {
  for_each = toset(["lab", "shop"])
  ram      = 64
}
quota "numbered" { count = 2 }
quota {}
zone "z" { shared = "yes" }
volume "v" {
  size   = 1
  shared = true
}
