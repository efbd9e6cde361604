locals {
  n    = range(1000)
  slow = [for a in local.n : [for b in local.n : [for c in local.n : a]]]
}
