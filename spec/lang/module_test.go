package lang

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

const (
	moduleBase = `
flavor "s" {
  vcpus = 1
  ram   = 512
  disk  = 1
}
image "i" { source = "https://example.org/i.qcow2" }
locals { of = { flavor = flavor.s, image = image.i } }
`
	moduleWeb = `
variable "of" {}
variable "n" { default = 1 }
instance "web" {
  count  = var.n
  flavor = var.of.flavor
  image  = var.of.image
}
output "n" { value = var.n }
output "uuids" { value = instance.web[*].uuid }
`
)

// withModule returns a folder whose module in m is moduleWeb and more.
func withModule(root, more string) map[string]string {
	return map[string]string{
		"base.np.hcl": moduleBase, "main.np.hcl": root, "m/web.np.hcl": moduleWeb, "m/more.np.hcl": more,
	}
}

// use returns a module block for the folder m. Semicolons separate its further arguments.
func use(name, args string) string {
	return fmt.Sprintf("module %q {\n  source = \"./m\"\n  of = local.of\n  %s\n}\n",
		name, strings.ReplaceAll(args, ";", "\n"))
}

func move(from, to string) string { return fmt.Sprintf("moved {\n from = %s\n to = %s\n}\n", from, to) }

func TestModules(t *testing.T) {
	files := withModule(
		use("a", `for_each = { x = 2 }; n = each.value; secret = sensitive("pw"); other = module.b[0].n`)+
			use("b", `count = 1; other = module.a["x"].n; depends_on = [module.a["x"].instance.web[1]]`)+`
instance "last" {
  flavor     = module.b[0].big
  image      = image.i
  metadata   = { sum = sum([for m in module.b : m.n]) }
  depends_on = [module.b]
}`, `
variable "secret" { default = "" }
variable "other" { type = number }
flavor "big" {
  vcpus = var.other
  ram   = 512
  disk  = 1
}
output "big" { value = flavor.big }
module "inner" {
  source = "../inner"
  of     = var.of
  text   = "#!/bin/sh\n${var.secret} ${file("here")}"
  given  = "${path.module}/here"
}`)
	files["m/here"], files["inner/here"] = "m", "inner"
	files["inner/x.np.json"] = `{"variable": {"of": {}, "text": {}, "given": {}}, "instance": {"x": {
  "flavor": "${var.of.flavor}", "image": "${var.of.image}",
  "user_data": "${var.text} ${file(\"here\")} ${file(var.given)}"}}}`
	f := mustLoad(t, files, Options{Confined: true})
	var got []string
	for _, in := range f.Spec.Instances {
		data, _ := in.UserData.Plain()
		got = append(got, fmt.Sprintf("%s %s %s %s %q %v",
			in.Address, in.Name, in.Source.File, in.Flavor, data, in.DependsOn))
	}
	const web1 = `module.a["x"].instance.web[1]`
	if diff := cmp.Diff([]string{
		`instance.last last main.np.hcl module.b[0].flavor.big "" ` +
			`[module.b[0].instance.web[0] module.b[0].module.inner.instance.x]`,
		`module.a["x"].instance.web[0] a-x-web-0 m/web.np.hcl flavor.s "" []`,
		web1 + ` a-x-web-1 m/web.np.hcl flavor.s "" []`,
		`module.a["x"].module.inner.instance.x a-x-inner-x inner/x.np.json flavor.s "#!/bin/sh\npw m inner m" []`,
		`module.b[0].instance.web[0] b-0-web-0 m/web.np.hcl flavor.s "" [` + web1 + `]`,
		`module.b[0].module.inner.instance.x b-0-inner-x inner/x.np.json flavor.s "#!/bin/sh\n m inner m" [` + web1 + `]`,
	}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if big := f.Spec.Flavors[2]; big.VCPUs != 2 || big.Sharing.Shares(big.Address) {
		t.Errorf("%+v", big)
	}
	if at := f.Locate(web1, "image"); at == nil || fileLine(*at) != "m/web.np.hcl:7" {
		t.Errorf("located at %v", at)
	}
	for _, name := range []string{"m", "m/web.np.hcl", "inner/here"} {
		if !hasKey(f.Reads(), filepath.Join(f.Dir, name)) {
			t.Errorf("a watcher wouldn't follow %s", name)
		}
	}
}

func TestModuleMistakes(t *testing.T) {
	source := func(s string) string { return fmt.Sprintf("module \"a\" { source = %q }", s) }
	check := func(condition string) string {
		return "check \"c\" {\n assert {\n condition = " + condition + "\n error_message = \"x\"\n}\n}\n"
	}
	a := use("a", "")
	for _, c := range []struct{ root, more, want string }{
		{source("m"), "", `write "./m"`},
		{source("./none"), "", "The folder none can't be read"},
		{source("github.com/x/y"), "", "never downloads"},
		{source("git::https://me:pw@example.org/r"), "", "never downloads"},
		{source("../out"), "", "outside of the folder"},
		{source("git::./m"), "", "doesn't run git"},
		{source("./m"), "", `needs the argument "of"`},
		{`module "a" { source = local.of }`, "", "plain string"},
		{use("a", "m = 1"), "", `no variable "m". Did you mean n?`},
		{use("a", `version = "1"`), "", "?ref=TAG"},
		{a + a, "", "Duplicate module"},
		{a, source("../m"), "form a cycle: m -> m"},
		{use("a", "count = 10001"), "", "limited to 10000 modules"},
		{use("a", "count = 50"), `zone "z" {}`, "A module can't have zone blocks"},
		{use("a", "count = 50"), `locals { x = flavor.s }`, "sees only its own blocks"},
		{use("a", `count = 50; n = "x"`), "", "This is in module.a[0] (main.np.hcl:1)"},
		{a, `novaplan { fleet = "x" }`, "required_version only"},
		{a, `variable "count" { default = 1 }`, "reserved"},
		{use("a", "n = module.b.n") + use("b", "n = module.a.n"), "",
			"module.a.var.n -> module.b.output.n -> module.b.var.n -> module.a.output.n -> module.a.var.n"},
		{use("a", "count = module.a[0].n"), "", "module.a -> module.a"},
		{use("a", "n = sensitive(2)"), "", "Sensitive value"},
		{a + `output "o" { value = module.a.s }`, "output \"s\" {\n value = 1\n sensitive = true\n}",
			"module.a.s is sensitive"},
		{use("a", `l = [sensitive("x")]`) + `output "o" { value = module.a.s }`,
			"variable \"l\" { type = list(string) }\noutput \"s\" { value = var.l[0] }", "needs sensitive = true"},
		{a + `locals { x = module.a.uuids }`, "", "output and check blocks only"},
		{a + `locals { x = [for m in [module.a] : m.uuids] }`, "", "output and check blocks only"},
		{a + `locals { x = module.a.m }`, "", `no output "m"`},
		{use("a", "count = 1") + `locals { x = module.a.n }`, "", "pick one element"},
		{use("a", "count = 1") + `locals { x = module.a[1].n }`, "", "there is no [1]"},
		{a, `output "bad" { value = instance.web[0].hots }`, "Did you mean host?"},
		{use("a", "depends_on = [module.a]"), "", "Cycle of depends_on"},
		{a + move("module.old", "module.b"), "", "isn't in the spec"},
		{a + move("module.a", "module.b"), "", "still in the spec"},
		{a + move("instance.x", "module.a"), "", "keeps its kind"},
		{a + move("instance.x", "module.a.instance.wbe"), "", "Did you mean module.a.instance.web?"},
		{a + `removed { from = module.a }`, "", "still in the spec"},
		{`check "c" {}`, "", "at least one assert"},
		{check("1"), "", "wants a bool"},
		{check("plan.craete > 1"), "", "Did you mean create?"},
		{check(`plan.headroom["t"].free > 1`), "", `There is no "t". Did you mean s?`},
		{a, check(`instance.web[0].host.uri == ""`), `has no attribute "uri"`},
		{a, check(`instance.web[0].flavor == var.of.flavor`), "compare their .name"},
		{a, check(`md5(instance.web[0].name) == ""`), "can't be applied to what the planner decides"},
		{check(`plan.create > sensitive(1)`), "", "Sensitive value"},
		{`locals { x = plan.create }`, "", "check blocks only"},
	} {
		f, diags := load(t, withModule(c.root, c.more), Options{Confined: true})
		text := diagnosticsText(f, diags)
		if strings.Count(text, "Error: ") != 1 || !strings.Contains(text, c.want) || strings.Contains(text, "me:pw") {
			t.Errorf("%s\n%s\nwant one error with %q:\n%s", c.root, c.more, c.want, text)
		}
	}
}

func TestLinkedModuleStaysConfined(t *testing.T) {
	outside := writeFolder(t, map[string]string{"a.np.hcl": "hidden!"})
	for link, target := range map[string]string{"m": outside, "m/b.np.hcl": filepath.Join(outside, "a.np.hcl")} {
		dir := writeFolder(t, map[string]string{"a.np.hcl": `module "a" { source = "./m" }`})
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, link)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Skip(err)
		}
		f, diags := Load(t.Context(), dir, Options{Confined: true})
		if text := diagnosticsText(f, diags); !strings.Contains(text, "outside") || strings.Contains(text, "hidden") {
			t.Errorf("%s:\n%s", link, text)
		}
	}
}

func TestMovesOfModules(t *testing.T) {
	f := mustLoad(t, withModule(
		use("c", "count = 1")+move("module.b", "module.c[0]")+move("module.a", "module.b")+
			move("instance.first", "module.a.instance.old"),
		move("instance.old", "instance.web")+"removed { from = volume.gone }"), Options{})
	for was, want := range map[spec.Address]spec.Address{
		"instance.first[0]":        "module.c[0].instance.web[0]",
		"module.a.instance.web[0]": "module.c[0].instance.web[0]",
		"module.b.instance.old":    "module.c[0].instance.web",
		"module.a.volume.gone":     f.Spec.Removed[0].From,
		"module.a.volume.unknown":  "module.a.volume.unknown",
	} {
		got := was
		for _, m := range f.Spec.Moved { // in turn, as the record does
			got = m.Now(got)
		}
		if got != want {
			t.Errorf("%s ends as %s, want %s: %v", was, got, want, f.Spec.Moved)
		}
	}
}

func TestOutputsOfModules(t *testing.T) {
	f := mustLoad(t, withModule(use("a", `for_each = toset(["x"])`)+`
output "uuids" { value = [for m in [module.a["x"].uuids] : m] }
output "n" { value = module.a["x"].n }
output "hidden" { value = nonsensitive(module.a["x"].secret) }`, `output "secret" { value = sensitive("hunter2") }`),
		Options{})
	raw, err := json.Marshal(f.SaveOutputs())
	var saved SavedOutputs
	if err != nil || json.Unmarshal(raw, &saved) != nil || strings.Contains(string(raw), "hunter2") {
		t.Fatalf("%v: %s", err, raw)
	}
	restored, err := RestoreOutputs(t.Context(), f.Dir, f.Spec, saved)
	if err != nil {
		t.Fatal(err)
	}
	for folder, want := range map[*Folder]string{f: `[["u"]] 1 "hunter2"`, restored: `[["u"]] 1 ""`} {
		values, diags := folder.Outputs(map[spec.Address]Decided{`module.a["x"].instance.web[0]`: {UUID: "u"}})
		var got []string
		for _, v := range values {
			got = append(got, string(v.JSON))
		}
		if strings.Join(got, " ") != want || len(diags) > 0 {
			t.Errorf("got %s, want %s; %v", got, want, diags)
		}
	}
}

func TestModuleOfATenant(t *testing.T) {
	catalog := mustLoad(t, map[string]string{"a.np.hcl": moduleBase}, Options{}).Spec
	files := withModule(use("a", "")+move("module.old", "module.a"), `check "c" {
  assert {
    condition     = instance.web[0].host != null
    error_message = "x"
  }
}`)
	files["base.np.hcl"] = "novaplan { stack = \"shop\" }\nlocals { of = { flavor = flavor.s, image = image.i } }"
	s := mustLoad(t, files, Options{Catalog: func() (*spec.Spec, error) { return catalog, nil }}).Spec
	got := []spec.Address{s.Instances[0].Address, s.Instances[0].Flavor, s.Moved[0].From, s.Checks[0].Address}
	want := []spec.Address{
		"shop/module.a.instance.web[0]", "flavor.s", "shop/module.old.instance.web", "shop/module.a.check.c",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %s", got)
	}
}

func TestCheckIsTranslated(t *testing.T) {
	f := mustLoad(t, withModule(use("a", "count = 1")+`check "c" {
  assert {
    condition     = length(sensitive("holds")) > 1
    error_message = "dropped"
  }
  assert {
    condition     = alltrue([for m in module.a : length(m.uuids) == m.n])
    error_message = "${upper("x")} ${plan.create}"
  }
}`, `output "secret" { value = sensitive(1) }`), Options{})
	var text strings.Builder
	hcltext.Write(f.Spec, "check.c", func(line string) { text.WriteString(line + "\n") })
	if got := text.String(); strings.Contains(got, "dropped") || !strings.Contains(got, `"X ${plan.create}"`) ||
		!strings.Contains(got, "[for element in module.a[0].instance.web : element.uuid]") {
		t.Error(got)
	}
}

func TestModuleFromGit(t *testing.T) {
	tooltest.Need(t, "git")
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	dir := writeFolder(t, map[string]string{
		"repo/sub/a.np.hcl":   "module \"in\" { source = \"../other\" }\noutput \"v\" { value = module.in.v }",
		"repo/other/a.np.hcl": `output "v" { value = file("version") }`, "repo/other/version": "one",
		"repo/out/a.np.hcl": `module "in" { source = "../.." }`, "repo/bad/a.np.hcl": `zone "z" {}`,
	})
	for _, args := range []string{"init -q", "add .", "-c user.name=t -c user.email=t@t commit -qm one", "tag v1"} {
		git := exec.Command("git", strings.Fields(args)...)
		git.Dir = filepath.Join(dir, "repo")
		if out, err := git.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "repo/other/version"), []byte("uncommitted"), 0o600); err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]string{
		"./repo//sub?ref=v1": `"one"`, "./repo//other": `"one"`, "./repo//sub?ref=v2": "no such tag",
		"./repo//out?ref=v1": "leads out of the git repository", "./repo/sub": "not a git repository",
		"./repo//bad?ref=v1": "on repo@v1/bad/a.np.hcl line 1", "./repo//none": "repo@HEAD/none can't be read",
	} {
		root := fmt.Sprintf("module \"a\" { source = \"git::%s\" }\noutput \"v\" { value = module.a.v }", source)
		if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte(root), 0o600); err != nil {
			t.Fatal(err)
		}
		f, diags := Load(t.Context(), dir, Options{})
		got := diagnosticsText(f, diags)
		if !diags.HasErrors() {
			values, _ := f.Outputs(nil)
			got = string(values[0].JSON)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: want %s in:\n%s", source, want, got)
		}
	}
}
