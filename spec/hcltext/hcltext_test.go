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
	for _, dir := range []string{"testdata/all", "../../examples/fleet-12", "../../examples/fleet-1000"} {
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
			cmpopts.IgnoreFields(spec.Image{}, "Written"),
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
