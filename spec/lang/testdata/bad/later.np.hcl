data "shop" {}
import {}
instance "web" {
  flavor = flavor.none
}
scheduler {
  filter "x" { condition = candidate.lables.disk == "ssd" }
  weigher "mine" { score = 1 }
  weigher "ramm" { multiplier = 1 }
}
pool "p" {
  type = "zfs"
  path = "/x"
}
output "m" { value = data.shop.x }
