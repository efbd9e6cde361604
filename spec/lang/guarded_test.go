package lang

import (
	"strings"
	"testing"
)

const guardedFolder = `
variable "db" { default = false }
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
}
image "os" { source = "os.qcow2" }
network "lan" { bridge = "br0" }
network "dmz" {
  count  = var.db ? 1 : 0
  bridge = "br1"
}
network "team" {
  for_each = var.db ? { red = "br2" } : {}
  bridge   = each.value
}
instance "db" {
  count  = var.db ? 1 : 0
  flavor = flavor.s
  image  = image.os
}
`

// TestGuardedReferences: a reference that a condition or function guards may name a missing element.
func TestGuardedReferences(t *testing.T) {
	for _, expr := range []string{
		`var.db ? network.dmz[0].name : "lan"`,
		`length(network.dmz) > 0 ? network.dmz[0].name : "lan"`,
		`length(network.dmz) > 0 && network.dmz[0].name == "x" ? "x" : "lan"`,
		`try(network.dmz[0].name, "lan")`,
		`try(network.team["red"].name, "lan")`,
		`can(network.team["red"]) ? "x" : "lan"`,
		`one(network.dmz[*].name) == null ? "lan" : "x"`,
		`coalesce(one([for n in network.dmz : network.dmz[0].name]), "lan")`,
	} {
		f := mustLoad(t, map[string]string{"a.np.hcl": guardedFolder + "zone \"z\" { name = " + expr + " }\n"},
			Options{})
		if got := f.Spec.Zones[0].Name; got != "lan" {
			t.Errorf("%s is %q", expr, got)
		}
	}
	f := mustLoad(t, map[string]string{"a.np.hcl": guardedFolder + `
instance "web" {
  flavor = flavor.s
  image  = image.os
  nic { network = var.db ? network.dmz[0] : network.lan }
}
output "a" { value = var.db ? instance.db[0].name : "none" }
output "b" { value = length(instance.db) > 0 ? instance.db[0].name : "none" }
output "c" { value = try(instance.db[0].name, "none") }
`}, Options{})
	if got := f.Spec.Instances[0].NICs[0].Network; got != "network.lan" {
		t.Errorf("its network is %s", got)
	}
	values, diags := f.Outputs(nil)
	if len(values) != 3 || len(diags) > 0 {
		t.Errorf("outputs %v, %v", values, diags)
	}
}

// TestUnguardedReferences: a reference to a missing element is reported along with the existing ones.
func TestUnguardedReferences(t *testing.T) {
	for expr, want := range map[string]string{
		`network.dmz[0].name`:                         "network.dmz has count = 0, so that it has no elements",
		`!var.db ? network.dmz[0].name : "x"`:         "network.dmz has count = 0, so that it has no elements",
		`network.team["red"].name`:                    `network.team has for_each, and no key "red"`,
		`"x-${network.lan[0].name}"`:                  "network.lan has neither count nor for_each",
		`var.db ? network.demilitarised.name : "lan"`: `There is no block network "demilitarised"`,
	} {
		_, diags := load(t, map[string]string{"a.np.hcl": guardedFolder + "zone \"z\" { name = " + expr + " }\n"},
			Options{})
		if len(diags) != 1 || !strings.Contains(diags[0].Detail, want) {
			t.Errorf("%s: %v, want %q", expr, diags, want)
		}
	}
}
