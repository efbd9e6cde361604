package lang

import (
	"strings"
	"testing"
)

// The usual ways to switch a block off make no elements, as in Terraform.
func TestForEachOfNothing(t *testing.T) {
	const vms = `locals { vms = [{ name = "a", on = false }] }
variable "on" { default = false }
`
	for _, nothing := range []string{
		"{}", "toset([])", "toset(keys({}))", "toset([for v in local.vms : v.name if v.on])",
		"toset(try(local.vms[5], []))",
		`var.on ? toset(["a"]) : toset([])`, `toset(var.on ? ["a"] : [])`, "toset([for v in local.vms : 1 if v.on])",
		"tomap({})", `fileset(".", "*.none")`,
	} {
		f := mustLoad(t,
			map[string]string{"a.np.hcl": vms + "zone \"z\" { for_each = " + nothing + " }\nzone \"b\" {}\n"},
			Options{})
		if len(f.Spec.Zones) != 1 {
			t.Errorf("for_each = %s makes %d", nothing, len(f.Spec.Zones)-1)
		}
	}
	for each, want := range map[string]string{
		"[]": "Write toset(...)", "toset([1])": "Make strings of them", "null": "can't be null",
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": "zone \"z\" { for_each = " + each + " }\n"}, Options{})
		if got := diagnosticsText(f, diags); !strings.Contains(got, want) {
			t.Errorf("for_each = %s: got %q, want %q", each, got, want)
		}
	}
}
