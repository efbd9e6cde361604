package lang

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The spec of a followed commit reads all of that commit and nothing beside it, and tells what it has used.
func TestConfinedToCommit(t *testing.T) {
	const outside = "outside of the repository"
	for _, c := range []struct{ spec, touches, want string }{
		{`output "x" { value = file("../keys/a") }`, "keys/a", ""},
		{`output "x" { value = file("link") }`, "keys/a", ""},
		{`output "x" { value = fileexists("../none/b") }`, "none/b", ""},
		{`output "x" { value = fileset(".", "../keys/a*") }`, "keys", ""},
		{`module "m" { source = "../vm" }`, "vm/m.np.hcl", ""},
		{`image "i" { source = "../images/i.qcow2" }`, "images/i.qcow2", ""},
		{`image "i" { source = "../../uploaded.qcow2" }`, "", ""},
		{`output "x" { value = file("../keys/b") }`, "keys/b", "isn't in the commit"},
		{`output "x" { value = file("../keys/lfs") }`, "", "Commit the file itself"},
		{`output "x" { value = file("../../clone") }`, "", outside},
		{`output "x" { value = file("../keys/out") }`, "", outside},
		{`output "x" { value = fileset("..", "../*") }`, "", outside},
		{`module "m" { source = "../.." }`, "", outside},
		{`module "m" { source = "git::..//vm" }`, "", "git submodule add"},
		{`image "i" { source = "../../clone" }`, "", outside},
		{`image "i" { source = "${path.root}/../keys/out" }`, "", outside},
	} {
		top := filepath.Join(t.TempDir(), "files")
		for name, text := range map[string]string{
			"prod/a.np.hcl": c.spec, "keys/a": "a", "vm/m.np.hcl": `output "y" { value = 1 }`, "../clone": "secret",
			"keys/lfs": "version https://git-lfs.github.com/spec/v1\n",
		} {
			path := filepath.Join(top, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for name, target := range map[string]string{"prod/link": "../keys/a", "keys/out": "../../clone"} {
			if err := os.Symlink(target, filepath.Join(top, name)); err != nil {
				t.Skip(err)
			}
		}
		f, diags := Load(t.Context(), filepath.Join(top, "prod"), Options{Confined: true, Commit: top})
		if diags.HasErrors() != (c.want != "") || !strings.Contains(diags.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.spec, diags, c.want)
		}
		if c.touches != "" && !slices.Contains(f.Touched(), c.touches) {
			t.Errorf("%s has touched %q, want %s", c.spec, f.Touched(), c.touches)
		}
	}
}
