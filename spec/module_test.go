package spec

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestAddressInModule(t *testing.T) {
	for text, want := range map[string]string{
		`instance.web[2]`:  `instance | | instance.web | web[2] | web-2 | []`,
		`module.a`:         `module | | module.a | a | a | []`,
		`module.a["x.y"]`:  `module | | module.a | a["x.y"] | a-x.y | []`,
		`module.a.zone.b`:  `zone | module.a | module.a.zone.b | a.b | a-b | [module.a]`,
		`module.module[0]`: `module | | module.module | module[0] | module-0 | []`,
		`s/module.a["/]."].module.b.flavor["m.1"][01]`: `flavor | s/module.a["/]."].module.b | ` +
			`s/module.a["/]."].module.b.flavor["m.1"] | a["/]."].b.m.1[1] | a-/].-b-m.1-1 | ` +
			`[s/module.a["/]."].module.b s/module.a["/]."] s/module.a]`,
	} {
		a, err := ParseAddress(text)
		got := fmt.Sprintf("%s | %s | %s | %s | %s | %s",
			a.Kind(), a.Module(), a.Block(), a.Short(), a.DefaultName(), slices.Collect(a.Modules()))
		if got = strings.ReplaceAll(got, "  ", " "); err != nil || got != want {
			t.Errorf("%s: %v\n got %s\nwant %s", text, err, got, want)
		}
	}
	tooDeep := strings.Repeat("module.a.", MaxModuleDepth+1) + "instance.web"
	for _, text := range []string{"module.a.", "module.a.instance", "module.a[x].instance.web", "module..a.b", tooDeep} {
		if a, err := ParseAddress(text); err == nil {
			t.Errorf("%s is %s", text, a)
		}
	}
	if Address("module.a").Covers("module.ab.instance.x") || Address("module.a[1]").Covers("module.a[10].instance.x") {
		t.Error("a module covers its neighbour")
	}
}

func FuzzParseAddress(f *testing.F) {
	f.Add(`s/module.a["x"].module.b[01].instance["w.b"][2]`)
	f.Add("module.a")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseAddress(text)
		if err != nil {
			return
		}
		if again, err := ParseAddress(string(a)); err != nil || again != a {
			t.Errorf("%s parses as %s, %v", a, again, err)
		}
		if whole := a.Relative().InModule(a.Module()).In(a.Tenant()); whole != a || !a.Block().Covers(a) {
			t.Errorf("%s is put together as %s", a, whole)
		}
		for module := range a.Modules() {
			if module.Kind() != ModuleKind || !module.Covers(a) {
				t.Errorf("%s lies in %s", a, module)
			}
		}
	})
}
