package patch_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/lang/patch"
	"github.com/novaplan/novaplan/spec/whatif"
)

const catalog = `
flavor "s" {
  vcpus = 1
  ram   = 512
}
image "i" { source = "/i.qcow2" }
variable "drain" { default = [] }
variable "n" { default = 2 }
variable "password" { default = "canary" }
`

func hosts(lines string) string {
	return "host \"kvm\" {\n  for_each = toset([\"a\", \"b\", \"c\"])\n  uri = \"sim://${each.key}\"\n  " +
		lines + "\n}\n"
}

func instance(label, lines string) string {
	return "instance \"" + label + "\" {\n  flavor = flavor.s\n  image = image.i\n  " + lines + "\n}\n"
}

var (
	drainB   = whatif.Change{Address: `host.kvm["b"]`, Mode: spec.ModeDrain}
	undrainB = whatif.Change{Address: `host.kvm["b"]`, Mode: spec.ModeActive}
	drainOne = whatif.Change{Address: "host.one", Mode: spec.ModeDrain}
	five     = whatif.Change{Address: "instance.web", Count: 5}
	listed   = hosts(`mode = contains(var.drain, each.key) ? "drain" : "active"`)
	one      = "host \"one\" {\n  uri = \"sim://one\"\n  mode = \"active\"\n}\n"
)

var edits = map[string]struct {
	main, vars string
	change     whatif.Change
	want       string // part of the patch
}{
	"literal":    {one, "", drainOne, "+  mode = \"drain\"\n }"},
	"windows":    {"\ufeff" + strings.ReplaceAll(hosts(""), "\n", "\r\n"), "", drainB, "\"active\"\r\n }"},
	"one line":   {`host "one" { uri = "sim://one" }`, "", drainOne, "+}\n\\ No newline"},
	"for_each":   {hosts(`mode = "cordon"`), "", drainB, `+  mode = each.key == "b" ? "drain" : "cordon"`},
	"undone":     {hosts(`mode = each.key == "b" ? "drain" : "active"`), "", undrainB, `+  mode = "active"`},
	"default":    {listed, "", drainB, `+variable "drain" { default = ["b"] }`},
	"list":       {listed, "drain = [\"a\"]\npassword = \"canary\"\n", drainB, `+drain = ["a", "b"]`},
	"list first": {listed, `drain = ["b", "a"]`, undrainB, `+drain = ["a"]`},
	"list last":  {listed, `drain = ["a", "b"]`, undrainB, `+drain = ["a"]`},
	"list only":  {listed, `drain = ["b"]`, undrainB, `+drain = []`},
	"tall in":    {listed, "drain = [\n  \"a\", # canary\n]\n", drainB, "+  \"b\",\n"},
	"tall out":   {listed, "drain = [\n  \"a\", # canary\n  \"b\",\n]\n", undrainB, "-  \"b\",\n ]"},
	"cordon":     {listed, "", whatif.Change{Address: drainB.Address, Mode: spec.ModeCordon}, `? "cordon" : contains`},
	"map": {hosts(`mode = lookup(var.drain, each.key, null)`), `drain = { b = "drain" }`, undrainB,
		`b = "active"`},
	"beside a secret": {hosts(`mode = lookup(var.drain, each.key, null)`), `drain = { b = "drain", x = "canary" }`,
		undrainB, `each.key == "b" ? "active" : lookup`},
	"each.value": {"host \"kvm\" {\n for_each = var.drain\n uri = \"sim://b\"\n mode = each.value.mode\n}\n",
		"drain = {\n b = {\n pin = \"canary\"\n mode = \"active\"\n }\n}\n", drainB, `+ mode = "drain"`},
	"counted hosts": {"host \"h\" {\n count = 3\n uri = \"sim://h${count.index}\"\n}\n", "",
		whatif.Change{Address: "host.h[1]", Mode: spec.ModeDrain}, "count.index == 1"},
	"fence": {hosts("mode = null\nfence {\noptions = { p = \"canary\" }\nagent = \"x\"\n}"), "", drainB,
		" fence {\n"},
	"heredoc": {one + instance("web", "count = 3\nuser_data = <<E\n#cloud-config\ncanary: 1\nE"), "", five,
		"+  count = 5"},
	"hashed": {one + instance("web", "count = 0\nmetadata = { h = sha256(\"canary\") }"), "", five, "+  count = 5"},
	"equal ends": {one + instance("db", "# a") + instance("web", "# b"), "", five,
		" instance \"web\" {\n+  count = 5"},
	"equal middles": {one + instance("db", "\ncount = 3") + instance("web", "\ncount = 3"), "", five,
		" instance \"web\" {\n"},
	"no count": {one + instance("web", ""), "", five, "+  count = 5"},
	"variable": {one + instance("web", "count = local.m") + "locals { m = var.n }", "password = \"canary\"\nn = 3\n",
		five, "+n = 5"},
	"shared variable": {one + instance("web", "count = var.n") + instance("db", "count = var.n"), "", five,
		"+  count = 5"},
}

func writeFolder(t *testing.T, dir string, files map[string]string) *lang.Folder {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	folder, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	return folder
}

// Git accepts every patch, also below the top of a repository, and the patched folder has exactly the promised spec.
func TestPatchGivesThePromisedSpec(t *testing.T) {
	tooltest.Need(t, "git")
	repository := t.TempDir()
	if text, err := exec.Command("git", "init", repository).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	for name, tc := range edits {
		t.Run(name, func(t *testing.T) {
			dir, err := os.MkdirTemp(repository, "")
			if err != nil {
				t.Fatal(err)
			}
			base := writeFolder(t, dir,
				map[string]string{"catalog.np.hcl": catalog, "my fleet.np.hcl": tc.main, "v.auto.npvars": tc.vars})
			out, err := patch.Find(t.Context(), base, lang.Options{}, tc.change)
			if err != nil || !strings.Contains(out.Patch.Text, tc.want) || strings.Contains(out.Patch.Text, "canary") {
				t.Fatalf("%+v, %v", out, err)
			}
			git := exec.Command("git", strings.Fields(out.Patch.Command)[1:]...)
			git.Dir, git.Stdin = dir, strings.NewReader(out.Patch.Text)
			if text, err := git.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s\n%s", err, text, out.Patch.Text)
			}
			if got := writeFolder(t, dir, nil).Spec; !reflect.DeepEqual(got, out.Spec) || !tc.change.IsMetBy(got) {
				t.Errorf("the folder has another spec after\n%s", out.Patch.Text)
			}
		})
	}
}

func TestChangesWithoutAPlainPatch(t *testing.T) {
	find := func(file, text string) (*whatif.Outcome, error) {
		base := writeFolder(t, t.TempDir(), map[string]string{"catalog.np.hcl": catalog + one, file: text})
		return patch.Find(t.Context(), base, lang.Options{}, five)
	}
	out, err := find("w.np.hcl", instance("web", "count = 2\nname = [\"x\", \"y\"][count.index]"))
	if err != nil || out.Certainty != whatif.Unknown || out.Spec != nil ||
		!strings.Contains(out.Notes[0], "w.np.hcl, line 5") {
		t.Errorf("a list that is too short: %+v, %v", out, err)
	}
	if out, err := find("w.np.hcl", instance("web", "count = 5")); err != nil || len(out.Edits) > 0 || out.Spec == nil {
		t.Errorf("no change: %+v, %v", out, err)
	}
	if out, err := find("w.np.hcl", instance("web", "count = 2 # ask ann")); err != nil || !out.Patch.HasComment {
		t.Errorf("a comment: %+v, %v", out, err)
	}
	for want, file := range map[string][2]string{
		"for_each":     {"w.np.hcl", instance("web", `for_each = toset(["a"])`)},
		"don't define": {"w.np.hcl", ""},
		"JSON": {"w.np.json",
			`{"instance": {"web": {"count": 2, "flavor": "${flavor.s}", "image": "${image.i}"}}}`},
	} {
		if _, err := find(file[0], file[1]); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestCountOfATenant(t *testing.T) {
	shared, calls := writeFolder(t, t.TempDir(), map[string]string{"f.np.hcl": catalog + one}).Spec, 0
	opts := lang.Options{Catalog: func() (*spec.Spec, error) { calls++; return shared, nil }}
	dir, text := t.TempDir(), "novaplan { stack = \"shop\" }\n"+instance("web", "count = 2")
	if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	base, diags := lang.Load(t.Context(), dir, opts)
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	change := whatif.Change{Address: "shop/instance.web", Count: 5}
	out, err := patch.Find(t.Context(), base, opts, change)
	if err != nil || !strings.Contains(out.Patch.Text, "+  count = 5") || !change.IsMetBy(out.Spec) || calls != 1 {
		t.Fatalf("%+v, %v, after %d calls", out, err, calls)
	}
	estimate, err := whatif.Estimate(base.Spec, change)
	if err != nil || !reflect.DeepEqual(estimate.Spec, out.Spec) ||
		!strings.Contains(estimate.Edits[0].Instruction, "f.np.hcl of the stack shop, in the block instance.web ") {
		t.Errorf("the estimate: %+v, %v", estimate, err)
	}
	if _, err := patch.Find(t.Context(), base, opts, five); err == nil {
		t.Error("the tenant's folder was edited for the host stack's block")
	}
}
