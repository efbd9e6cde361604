package lang

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIntendedFileName(t *testing.T) {
	for name, want := range map[string]string{
		"web.np.HCL":                "web.np.hcl",
		"Web.NP.hcl":                "Web.np.hcl",
		"WEB.NP.HCL":                "WEB.np.hcl",
		"web.np.hcl.txt":            "web.np.hcl",
		"web.np.hcl.TXT":            "web.np.hcl",
		"web.np (1).hcl":            "web.np.hcl",
		"web.np(2).hcl":             "web.np.hcl",
		"web.np - Copy.hcl":         "web.np.hcl",
		"web.np - Kopie (2).hcl":    "web.np.hcl",
		"web.np copy 2.hcl":         "web.np.hcl",
		"web.np 2.hcl":              "web.np.hcl",
		"web.np.hcl (1)":            "web.np.hcl",
		"web.np.hcl ":               "web.np.hcl",
		"web.np.hcl\u200b":          "web.np.hcl",
		"web.np.JSON":               "web.np.json",
		"site.auto.npvars.txt":      "site.auto.npvars",
		"site.Auto.npvars":          "site.auto.npvars",
		"site.auto.npvars.json.txt": "site.auto.npvars.json",
		"site.auto.npvars (copy)":   "site.auto.npvars",
		"web.np (Kopie).hcl":        "web.np.hcl",
		"web.np.hcl (3rd copy)":     "web.np.hcl",
		"web.np.hcl.rtf":            "web.np.hcl",

		"web.np.hcl":          "", // is read
		"web.np.hcl~":         "", // an editor's backup
		".web.np.HCL":         "",
		"#web.np.HCL#":        "",
		"web.np.hcl.bak":      "", // put aside
		"web.np.hcl.off":      "",
		"web.np.hcl.orig":     "",
		"web.np.hcl.disabled": "",
		"site.npvars":         "", // for -var-file
		"notes.txt":           "",
		"server.hcl":          "",
		".np.hcl.txt":         "",
	} {
		if got := intendedFileName(name); got != want {
			t.Errorf("meantAs(%q) = %q, want %q", name, got, want)
		}
	}
}

// These files are classified by their content.
func TestClassifyMisnamed(t *testing.T) {
	for name, want := range map[string]string{
		"web.hcl": "web.np.hcl", "web.tf": "web.np.hcl", "web-np.hcl": "web.np.hcl", "web.nphcl": "web.np.hcl",
		"web.np":      "web.np.hcl",
		"web.np.hcll": "web.np.hcl", "web.pn.hcl": "web.np.hcl", "web.np.hlc": "web.np.hcl", "web.np.tf": "web.np.hcl",
		"web.np.hcl.json": "web.np.hcl",
		"server.hcl":      "server.np.hcl", "backup.hcl": "backup.np.hcl", "prod.npvars": "prod.auto.npvars",
		"terraform.tfvars": "terraform.auto.npvars",
		"prod.auto.tfvars": "prod.auto.npvars", "prod-auto.npvars": "prod.auto.npvars",
		"prod.auto.npvar": "prod.auto.npvars", "prod.auto.npvars.hcl": "prod.auto.npvars",

		"web.np.hcl": "", "web.np.hcl.bak": "", "web.hcl.off": "", "web.old.hcl": "", "web.disabled.tf": "",
		"README.md": "", "vms.yaml": "", "debian.qcow2": "",
		"main.tfstate": "", "hcl": "", "prod.example.npvars": "", "web.hcl~": "", ".web.hcl": "",
	} {
		got := ""
		if n := classifyMisnamed(name); n != nil {
			got = n.rename
		}
		if got != want {
			t.Errorf("%q is near to %q, want %q", name, got, want)
		}
	}
}

func TestUnreadFiles(t *testing.T) {
	const zone = "zone \"a\" {}\n"
	tests := map[string]struct {
		files map[string]string
		want  string // empty for no diagnostic
	}{
		"a Windows share": {map[string]string{"a.np.hcl": zone, "web.np.HCL": "zone \"b\" {}\n"},
			"web.np.HCL isn't read, because of its name. It holds zone.b. If it belongs to the spec, " +
				"call it web.np.hcl"},
		"Notepad, saved as Unicode": {map[string]string{"a.np.hcl": zone,
			"web.np.hcl.txt": "\xff\xfez\x00o\x00n\x00e\x00 \x00\"\x00b\x00\"\x00{\x00}\x00"}, "It holds zone.b."},
		"a second download": {map[string]string{"a.np.hcl": zone, "a.np (1).hcl": zone + "zone \"b\" {}\n"},
			"a.np.hcl is there too: merge both into it"},
		"a copy that says the same": {map[string]string{"a.np.hcl": zone, "a.np - Copy.hcl": zone}, ""},
		"variables": {map[string]string{"a.np.hcl": zone, "a.auto.npvars.txt": "x = 1\n"},
			"call it a.auto.npvars"},
		"JSON": {map[string]string{"a.np.hcl": zone, "b.np.json.txt": `{"zone": {"b": {}}}`},
			"It holds zone.b."},
		"with mistakes": {map[string]string{"a.np.hcl": zone, "b.np.HCL": "zone \"a\" {\n"},
			"b.np.HCL isn't read"},
		"a backup": {map[string]string{
			"a.np.hcl": zone, "b.np.hcl.bak": "zone \"b\" {}\n", "b.np.hcl~": "zone \"c\" {}\n",
		}, ""},
		"a name like Terraform's": {map[string]string{"a.np.hcl": zone, "b.tf": "zone \"b\" {}\n"},
			"b.tf isn't read, because of its name. It holds zone.b. If it belongs to the spec, call it b.np.hcl"},
		"Terraform's own": {map[string]string{
			"a.np.hcl": zone, "b.tf": "resource \"zone\" \"b\" {}\nvariable \"x\" {}\n", "server.hcl": "tls {}\n",
		}, ""},
		"JSON by another name": {map[string]string{"a.np.hcl": zone, "b.np.hcl.json": `{"zone": {"b": {}}}`},
			"call it b.np.json"},
		"data": {map[string]string{
			"a.np.hcl": zone + "locals { x = jsondecode(file(\"b.json\")) }\n", "b.json": `{"zone": {"b": {}}}`,
		}, ""},
		"TextEdit": {map[string]string{"a.np.hcl": zone,
			"b.np.hcl.rtf": `{\rtf1\ansi` + "\n" + `\f0 zone "b" \{\}\` + "\n}"}, "It holds zone.b."},
		"a space at the end": {map[string]string{"a.np.hcl": zone, "b.np.hcl ": "zone \"b\" {}\n"},
			`"b.np.hcl " isn't read`},
		"values that count for nothing": {map[string]string{
			"a.np.hcl": zone + "variable \"x\" { default = 1 }\n", "terraform.tfvars": "y = 2\n",
			"prod.npvars": "x = 2\n",
		}, ""},
		"values": {map[string]string{"a.np.hcl": zone + "variable \"x\" { default = 1 }\n",
			"terraform.tfvars": "x = 2\n"}, "call it terraform.auto.npvars"},
		"nothing else": {map[string]string{"web.np.hcl.txt": zone},
			"Is web.np.hcl.txt one? Then call it web.np.hcl."},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f, diags := load(t, test.files, Options{})
			if got := diagnosticsText(f, diags); !strings.Contains(got, test.want) || test.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestUserDataBOMIsReported(t *testing.T) {
	files := map[string]string{"a.np.hcl": fleet["fleet.np.hcl"], "site.auto.npvars": fleet["site.auto.npvars"],
		"hosts.csv": fleet["hosts.csv"], "tags.json": fleet["tags.json"], "more.yaml": fleet["more.yaml"],
		"ops.pub": "\ufeff" + fleet["ops.pub"], "db.tpl": fleet["db.tpl"]}
	if f, diags := load(t, files, Options{}); len(diags) > 0 {
		t.Errorf("a key needs no word: %s", diagnosticsText(f, diags))
	}
	files["db.tpl"] = "\ufeff" + files["db.tpl"]
	f, diags := load(t, files, Options{})
	if got := diagnosticsText(f, diags); diags.HasErrors() ||
		!strings.Contains(got, "db.tpl begins with a byte-order mark") ||
		!strings.Contains(got, "user_data") {
		t.Errorf("got %q", got)
	}
}

// A plan that removes blocks declared in unread files is refused, so their reported content matters.
func TestContentOfUnreadFiles(t *testing.T) {
	const spec = `
variable "names" {
  type    = set(string)
  default = []
}
variable "release" { default = "12" }
zone "team" { for_each = var.names }
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
}
image "os" { source = "debian-${var.release}.qcow2" }
instance "vm" {
  flavor = flavor.s
  image  = image.os
}
`
	for name, test := range map[string]struct {
		files map[string]string
		opts  Options
		want  string
	}{
		"elements": {map[string]string{"prod.auto.npvars.txt": `names = ["a", "b"]`}, Options{},
			`prod.auto.npvars.txt [zone.team["a"] zone.team["b"]] []`},
		"JSON": {map[string]string{"prod.auto.npvars.json.txt": `{"names": ["a"]}`}, Options{},
			`prod.auto.npvars.json.txt [zone.team["a"]] []`},
		"another image": {map[string]string{"prod.npvars": `release = "13"`}, Options{},
			`prod.npvars [] [instance.vm]`},
		"the same values": {map[string]string{"prod.npvars": `release = "12"`}, Options{}, ``},
		"another one is given": {map[string]string{"prod.npvars": `names = ["a"]`, "dev.npvars": `release = "12"`},
			Options{VarFiles: []string{"dev.npvars"}}, ``},
		"it is given": {map[string]string{"prod.auto.npvars.txt": `names = ["a"]`},
			Options{VarFiles: []string{"prod.auto.npvars.txt"}}, ``},
		"a newer copy": {map[string]string{"x.auto.npvars": `names = ["a"]`,
			"x.auto (1).npvars": `names = ["a", "b"]`}, Options{}, `x.auto (1).npvars [zone.team["b"]] []`},
		"with a mistake": {map[string]string{"prod.auto.npvars.txt": `names = ["a", "b`}, Options{},
			`prod.auto.npvars.txt [] [] unclear`},
		"a folder below": {map[string]string{"sub/web.np.hcl": "zone \"x\" {}\nzone \"team\" {}\n"}, Options{},
			`sub/web.np.hcl [zone.x] []`},
		"a spec below": {map[string]string{"dev/web.np.hcl": "zone \"x\" {}\n",
			"dev/hosts.np.hcl": "host \"h\" { uri = \"sim://h\" }\n"}, Options{}, ``},
		"a record below": {map[string]string{"dev/web.np.hcl": "zone \"x\" {}\n", "dev/.novaplan/version": ""},
			Options{}, ``},
		"put aside": {map[string]string{"old/web.np.hcl": "zone \"x\" {}\n"}, Options{}, ``},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			test.files["a.np.hcl"] = spec
			for name, text := range test.files {
				writeTree(t, dir, name)
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for i := range test.opts.VarFiles {
				test.opts.VarFiles[i] = filepath.Join(dir, test.opts.VarFiles[i])
			}
			f, diags := Load(t.Context(), dir, test.opts)
			if diags.HasErrors() {
				t.Fatal(diagnosticsText(f, diags))
			}
			got := ""
			for _, b := range f.Beside() {
				got += fmt.Sprint(b.File, " ", b.Blocks, " ", b.Rebuilt)
				if b.Unclear {
					got += " unclear"
				}
			}
			if got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}
