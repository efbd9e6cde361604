package hcltext_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
)

func textOf(s *spec.Spec, only spec.Address) string {
	var text strings.Builder
	hcltext.Write(s, only, func(line string) { text.WriteString(line + "\n") })
	return text.String()
}

func TestTextEvaluatesToTheSameSpec(t *testing.T) {
	for _, dir := range []string{
		"testdata/all", "testdata/hardware", "../../examples/fleet-12", "../../examples/fleet-1000",
	} {
		small := []string{lang.EnvPrefix + "hosts=30", lang.EnvPrefix + "instances=60"}
		want, diags := lang.Load(t.Context(), dir, lang.Options{Env: small})
		if diags.HasErrors() {
			t.Fatal(diags)
		}
		text, again := textOf(want.Spec, ""), t.TempDir()
		if err := os.WriteFile(filepath.Join(again, "f.np.hcl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, diags := lang.Load(t.Context(), again, lang.Options{})
		if diags.HasErrors() || strings.Contains(text, "canary") {
			t.Fatalf("%s: %v\n%s", dir, diags.Errs(), text)
		}
		if diff := cmp.Diff(want.Spec, got.Spec, cmpopts.IgnoreTypes(spec.Source{}, spec.Secret{}),
			cmpopts.IgnoreFields(spec.Image{}, "Written"), cmpopts.IgnoreFields(spec.Spec{}, "Outputs"),
			cmpopts.SortSlices(func(a, b spec.SecurityRule) bool { return a.String() < b.String() })); diff != "" {
			t.Errorf("%s (-files +text):\n%s", dir, diff)
		}
	}
}

func TestUnlikeElementsAreWrittenOneByOne(t *testing.T) {
	s := &spec.Spec{Hosts: []spec.Host{
		{Address: `host.h["a"]`, Name: "a"}, {Address: `host.h["b"]`, Name: "b", Capacity: &spec.Capacity{VCPUs: 2}},
	}}
	first := "# host.h[\"a\"]\nhost \"h\" {}\n"
	second := "# host.h[\"b\"]\nhost \"h\" {\n  capacity {\n    vcpus = 2\n  }\n}\n"
	for only, want := range map[spec.Address]string{"host.h": first + "\n" + second, `host.h["b"]`: second} {
		if got := textOf(s, only); got != want {
			t.Errorf("%s:\n%s", only, got)
		}
	}
}

func TestStacksAreWrittenAsTheirFolders(t *testing.T) {
	whole := &spec.Spec{Stack: "base", Flavors: []spec.Flavor{{Address: "flavor.s", Name: "s", VCPUs: 1}}}
	shop := &spec.Spec{Stack: "shop", Tenant: true, Instances: []spec.Instance{{
		Address: "shop/instance.web", Name: "web", Flavor: "flavor.s", Image: "lab/image.i",
		DependsOn: []spec.Address{"shop/instance.db"}, Source: spec.Source{File: "f.np.hcl", Line: 3},
		ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
	}}}
	whole.Instances = shop.Instances
	settings := "novaplan {\n  stack = \"shop\"\n}\n\n"
	web := "f.np.hcl:3\ninstance \"web\" {\n  flavor     = flavor.s\n  image      = image.i\n" +
		"  depends_on = [instance.db]\n}\n"
	for _, tc := range []struct {
		s    *spec.Spec
		only spec.Address
		want string
	}{
		{shop, "", settings + "# " + web},
		{shop, "instance.web", "# " + web},
		{shop, "shop/instance.web", "# " + web},
		{whole, "instance.web", ""},
		{whole, "shop/instance.web", "# stack \"shop\", " + web},
		{whole, "", "# These blocks belong to several stacks, each of which has a folder of its own.\n\n" +
			"# stack \"base\"\nnovaplan {\n  stack = \"base\"\n}\n\n" +
			"# stack \"base\"\nflavor \"s\" {\n  vcpus = 1\n}\n\n" +
			"# stack \"shop\"\n" + settings + "# stack \"shop\", " + web},
	} {
		if diff := cmp.Diff(tc.want, textOf(tc.s, tc.only)); diff != "" {
			t.Errorf("%s of %s (-want +got):\n%s", tc.only, tc.s.Stack, diff)
		}
	}
}
