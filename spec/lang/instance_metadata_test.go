package lang

import (
	"strings"
	"testing"
)

func TestAdminPassBecomesASecret(t *testing.T) {
	for _, metadata := range []string{
		`{ role = "a", admin_pass = "hunter2" }`, `{ role = "a", admin_pass = var.pw }`,
		`merge({ role = "a" }, { "admin_pass" = var.pw })`, `tomap({ role = "a", admin_pass = "hunter2" })`,
		`count.index < 2 ? { role = "a", admin_pass = var.pw } : {}`,
	} {
		f := mustLoad(t, map[string]string{"a.np.hcl": `
variable "pw" { sensitive = true }
instance "a" {
  count    = 2
  vcpus    = 1
  ram      = 512
  disk     = "1GiB"
  metadata = ` + metadata + `
}
output "all" { value = instance.a[0].metadata }
`}, Options{Vars: map[string]string{"pw": "hunter2"}})
		in := &f.Spec.Instances[1]
		if text, _ := in.AdminPass.Plain(); text != "hunter2" || len(in.Metadata) != 1 {
			t.Errorf("%s gives the password %q and the metadata %v", metadata, text, in.Metadata)
		}
		if strings.Contains(specJSON(t, f), "hunter2") {
			t.Errorf("%s is readable in the spec", metadata)
		}
		f.Spec.InlinePasswords() // as for servers of the previous release
		if wantAccepted(t, f); f.Spec.Instances[1].Metadata["admin_pass"] != "hunter2" || !in.SameMetadata(&f.Spec.Instances[1]) {
			t.Errorf("%s is inlined as %v", metadata, f.Spec.Instances[1].Metadata)
		}
	}
}
