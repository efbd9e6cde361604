package lang

import (
	"strings"
	"testing"

	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

func TestYAMLMerges(t *testing.T) {
	const anchors = "a: &a {k: 1, p: yes}\nb: &b {k: 2, q: '3'}\nc: &c {k: 4, <<: *a}\nv: "
	for text, want := range map[string]string{
		"{k: 9, <<: *a}":             `{"k":9,"p":true}`,
		"{<<: *a, k: 9}":             `{"k":9,"p":true}`,
		"{k: [x], <<: *a}":           `{"k":["x"],"p":true}`,
		"{k: ~, <<: *a}":             `{"k":null,"p":true}`,
		"{<<: [*a, *b]}":             `{"k":1,"p":true,"q":"3"}`,
		"{<<: [*c, *b]}":             `{"k":4,"p":true,"q":"3"}`,
		"[{w: &w {w: 1}, <<: *w}]":   `[{"w":{"w":1}}]`,
		"{<<: *a, <<: {z: !!str 5}}": `{"k":1,"p":true,"z":"5"}`,
	} {
		dir := writeFolder(t, map[string]string{"v.yaml": anchors + text})
		if got := outputOf(t, dir, `yamldecode(file("v.yaml")).v`, Options{}); got != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
}

func TestInventoryWarnings(t *testing.T) {
	const (
		vms    = "variable \"v\" {\n type = map(object({ disks = optional(list(object({ size = optional(any) }))) }))\n"
		secret = "variable \"v\" {\n sensitive = true\n type = map(object({ pass = optional(string) }))\n}"
		vars   = "v.auto.npvars"
		call   = "module \"m\" {\n source = \"./m\"\n count = 3\n"
	)
	for _, tc := range []struct{ spec, file, content, want string }{
		{`locals { v = [for i in [1, 2] : yamldecode(file("v"))] }`, "v", "a:\n  b: 1\n  'b': hunter2\nb: 1",
			"on v line 3:\n\nThe key \"b\" is on line 2 and again on line 3.\nThe later"},
		{`locals { v = yamldecode(file("v")) }`, "v", "010: a\n10: b", `"10" is on line 1`},
		{`locals { v = yamldecode(file("v")) }`, "v", "<<: {a: 1}\n<<: {a: 2}", `"<<" is on line 1`},
		{`locals { v = yamldecode(file("v")) }`, "v", "a: 1\n<<: {a: 2}\n<<: {b: 2}", ""},
		{`locals { v = yamldecode(file("v")) }`, "v", "a:\n\tb: 1", "Line 2 has a tab"},
		{`locals { v = [for i in [1, 2] : yamldecode("a: 0\na: ${i}")] }`, "v", "", "line 2 of the decoded text"},
		{`locals { v = jsondecode(file("v")) }`, "v", "[{\"a\": \"a\", \"b\": {\"a\": 1},\n\"\\u0061\": \"\"}]",
			"\n\nThe key \"a\" is on line 1 and again on line 2.\nThe later"},
		{`locals { v = yamldecode(sensitive(file("v"))) }`, "v", "hunter2: 1\nhunter2: 2", "again on line 2"},
		{`locals { v = sensitive(yamldecode(file("v"))) }`, "v", "hunter2: 1\nhunter2: 2", "again on line 2"},
		{`locals { v = sensitive({ hunter2 = 1, hunter2 = 2 }) }`, "v", "", "twice on line 1"},
		{`locals { v = [for x in { a = 1, "a" = "hunter2" } : x] }`, "v", "", `"a" is written twice`},
		{`locals { v = [for a in ["b"] : { a = 1, (a) = 2 }] }`, "v", "", ""},
		{strings.Repeat("locals {}\n", 200) + "locals { v = { 1 = 1, 1 = 2 } }", "v", "", "twice on line 201"},
		{vms + "}", vars, "v = {\n a = {}\n a = {}\n}", `"a" is on line 2 and again on line 3`},
		{secret, vars, "v = {\n hunter2 = {}\n hunter2 = {}\n}", "on line 2 and again on line 3"},

		{vms + "}", vars, "v = {\n a = { disks = [{ szie = 1 }] }\n b = { disks = [{},\n { szie = 2 }] }\n}",
			"2 objects. Did you mean size? That name is written at v.auto.npvars:2 and v.auto.npvars:4."},
		{vms + "}", vars + ".json", "{\"v\": {\"a\": {\n\"DISKS\": []}}}", "disks? That name is written at " + vars + ".json:2"},
		{vms + "default = { a = { disk = [] } }\n}", "v", "", `var.v[*] (a.np.hcl:1) lacks the attribute "disk"`},
		{vms + "default = { a = { disks = [{ size = { any = 1 } }] } }\n}", "v", "", ""},
		{secret, vars, `v = { hunter2 = { pas = "hunter2" } }`, "Did you mean pass?"},
		{secret, vars, `v = { a = { hunter2 = 1 } }`, "sensitive value"},
		{call + "v = yamldecode(file(\"v\"))\n}", "v", "a:\n  disk: []", "written at v:2"},
		{call + "v = { a = sensitive({ hunter2 = 1 }) }\n}", "v", "", "sensitive value"},
		{call + "v = { a = flavor.small }\n}", "v", "", ""},
	} {
		f, diags := load(t, map[string]string{
			"a.np.hcl": tc.spec + "\n" + baseSpec, tc.file: tc.content, "m/m.np.hcl": vms + "}",
		}, Options{})
		got := diagnosticsText(f, diags)
		if len(diags) != min(1, len(tc.want)) || !strings.Contains(got, tc.want) || strings.Contains(got, "hunter2") ||
			diags.HasErrors() != strings.Contains(tc.content, "\t") {
			t.Errorf("%s with %q: want %q, got:\n%s", tc.spec, tc.content, tc.want, got)
		}
	}
}

func TestSpreadsheetBools(t *testing.T) {
	f := mustLoad(t, map[string]string{
		"v.csv":      "on,n\nTRUE, 1\n False,2\n",
		"m/m.np.hcl": "variable \"v\" { type = list(object({ on = bool, n = number })) }\noutput \"v\" { value = var.v }",
		"a.np.hcl": baseSpec + `locals { rows = csvdecode(file("v.csv")) }
module "m" {
  source = "./m"
  v      = local.rows
}
` + inInstance(`count = 2
locked = local.rows[count.index].on
lifecycle { prevent_destroy = local.rows[count.index].on }
metadata = { got = "${tobool(local.rows[count.index].on)} ${module.m.v[count.index].on}" }`),
	}, Options{})
	for i, want := range []string{"true true", "false false"} {
		in := f.Spec.Instances[i]
		if in.Metadata["got"] != want || (in.Locked != "") != (i == 0) || in.Lifecycle.PreventDestroy != (i == 0) {
			t.Errorf("row %d gives %+v", i, in)
		}
	}
	checkCases(t, inInstance, []valueCase{
		{`locked = upper("no")`, `error == "yes"`},
		{`locked = upper("")`, `error == "yes"`},
		{`locked = tobool("ja")`, `error == "yes"`},
		{`lifecycle { prevent_destroy = upper("ja") }`, `error == "yes"`},
		{`locked = [for x in ["TRUE"] : x ? true : false][0]`, "error tobool"},
		{`locked = [for x in ["TRUE"] : !x][0]`, "error tobool"},
	})
}

func TestSizesOfOtherTools(t *testing.T) {
	checkCases(t, inFlavor, []valueCase{
		{"ram = 1024\ndisk = 32 * 1024 * 1024 * 1024", `error write "32GiB"`},
		{"ram = 1024\ndisk = \"10000000000\"", `error write "9537MiB"`},
		{"ram = 1024\ndisk = 1073741824", `warning write "1GiB"`},
		{"ram = 1024\ndisk = \"1.000\"", `warning "1000GiB" if it separates thousands, or else "1GiB"`},
		{"ram = 1024\ndisk = \"1.00E+02\"", ""},
		{"ram = 4294967296", `warning write "4GiB"`},
		{"ram = 4194304", `warning "4GiB" if libvirt's KiB`},
		{`ram = "4194304 KiB"`, "error write 4GiB"},
		{`ram = " 4TiB"`, ""},
	})
}

// FuzzDecode checks that a document without merges is put together as Terraform's library does it.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		"a: &a [1, 0x1f, 010, 1e3, .inf, no, 'no', ~, 2026-01-02, 52:54:00:00:00:01]\nb: *a\nc:\nn: |-\n  5\n",
		"a: &a [&a]\nb: *a",
		"- !!str 1\n- !!int '2'\n- !!null Y0\n- >\n  a\n\n  b\n", "a: 1\n<<: [{a: 2}]", `{"a": [{"a": 1, "a": 2}]}`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if text = cty.NormalizeString(text); len(text) > 200 || mayHaveSuspectNumbers([]byte(text)) {
			return
		}
		_, _, _ = decodeJSON(stdlib.JSONDecodeFunc, text)
		want, _, err := decodeYAML(ctyyaml.YAMLDecodeFunc, text)
		if err != nil {
			return
		}
		if got, _ := readYAML(text); got.IsKnown() && !got.RawEquals(want) {
			t.Errorf("%q is %#v, want %#v", text, got, want)
		}
	})
}

func TestMistakeInADataFileHasItsPlace(t *testing.T) {
	for _, tc := range []struct{ call, content, want string }{
		{`jsondecode(file("v"))`, "{\n\"a\": [1,]\n}", "in v, line 2, column 9: invalid character ']'"},
		{`jsondecode(file("v"))`, "{\n\"a\": 1\n", "in v, line 2, column 6: unexpected end"},
		{`jsondecode(file("v"))`, "{\"a\": 1,\n\"a\": []}", "in v, line 2 repeats the key of line 1"},
		{`jsondecode("[\n,]")`, "", "failed: line 2, column 1"},
		{`yamldecode(file("v"))`, "a: 1\nb: [1\nc: 2", "in v, on line 2"},
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": "locals { v = " + tc.call + " }\n" + baseSpec, "v": tc.content},
			Options{})
		if got := diagnosticsText(f, diags); !strings.Contains(got, tc.want) {
			t.Errorf("%s with %q: want %q, got:\n%s", tc.call, tc.content, tc.want, got)
		}
	}
}
