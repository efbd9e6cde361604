package whatif_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

const (
	catalog = "flavor \"s\" {\nvcpus = 1\nram = 512\n}\nimage \"i\" { source = \"/i.qcow2\" }\n" +
		"host \"x\" { uri = \"sim://x\" }\nvolume \"v\" { size = 1 }\n"
	web     = "instance \"web\" {\nflavor = flavor.s\nimage = image.i\n"
	db      = "instance \"db\" {\nflavor = flavor.s\nimage = image.i\ndepends_on = [instance.web]\n}\n"
	keyed   = "host \"h\" {\nfor_each = toset([\"a\", \"b\", \"c\"])\nuri = \"sim://${each.key}\"\n"
	counted = "host \"h\" {\ncount = 3\nuri = \"sim://h${count.index}\"\n"
	named   = web + "name = [\"x\", \"y\", \"z\"][count.index]\n"
)

// load evaluates an open block with a last line.
func load(t *testing.T, block, line string) *spec.Spec {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(catalog+block+line+"\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	folder, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	return folder.Spec
}

// Writing the suggested line gives the estimated spec, or else there is no estimate.
func TestEstimateMatchesItsEdit(t *testing.T) {
	count := func(n int) whatif.Change { return whatif.Change{Address: "instance.web", Count: n} }
	for _, tc := range []struct {
		block, line string
		change      whatif.Change
		unknown     string
	}{
		{keyed, `mode = each.key == "a" ? "cordon" : "active"`, whatif.Change{Address: `host.h["b"]`, Mode: "drain"},
			""},
		{keyed, `mode = each.key == "a" ? "drain" : "active"`, whatif.Change{Address: `host.h["a"]`, Mode: "active"},
			""},
		{counted, "", whatif.Change{Address: "host.h[1]", Mode: "drain"}, ""},
		{web, "", whatif.Change{Address: "instance.web", State: "stopped"}, ""},
		{web + "count = 3\n", `state = count.index == 0 ? "paused" : "running"`,
			whatif.Change{Address: "instance.web[1]", State: "stopped"}, ""},
		{web, "count = 3", count(12), ""},
		{web, "count = 3", count(0), ""},
		{web + "name = \"www${count.index}\"\n", "count = 3", count(5), ""},
		{named, "count = 3", count(2), ""},
		{named, "count = 2", count(3), "count.index"},
		{web + "user_data = \"#!${count.index}\"\n", "count = 2", count(3), "count.index"},
		{web + "attach { volume = volume.v }\n", "count = 1", count(2), "volumes"},
		{db + web, "count = 2", count(3), "instance.db refers"},
		{web, "", count(3), "no count"},
	} {
		before := load(t, tc.block, tc.line)
		out, err := whatif.Estimate(before, tc.change)
		if err != nil || tc.change.IsMetBy(before) || (out.Spec == nil) != (tc.unknown != "") ||
			!strings.Contains(out.Notes[0], tc.unknown) {
			t.Fatalf("%+v: %+v, %v", tc, out, err)
		}
		if out.Spec == nil {
			continue
		}
		if diff := cmp.Diff(load(t, tc.block, out.Edits[0].Text), out.Spec, cmpopts.EquateEmpty(),
			cmpopts.IgnoreTypes(spec.Source{}), cmp.AllowUnexported(spec.Secret{})); diff != "" {
			t.Errorf("%s (-written +estimated):\n%s", out.Edits[0].Text, diff)
		}
	}
}
