package lang

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// savedForms lists the encodings and line endings that editors produce.
var savedForms = map[string]textfile.Form{
	"Notepad, UTF-8":            {Mark: true, LineEnd: "\r\n"},
	"a checkout with autocrlf":  {LineEnd: "\r\n"},
	"PowerShell's >":            {Encoding: textfile.UTF16LE, Mark: true, LineEnd: "\r\n"},
	"UTF-16, big endian":        {Encoding: textfile.UTF16BE, Mark: true, LineEnd: "\n"},
	"an old Mac's line ends":    {LineEnd: "\r"},
	"UTF-8 with mark from Unix": {Mark: true, LineEnd: "\n"},
}

// fleet has every kind of text file that a spec reads.
var fleet = map[string]string{
	"fleet.np.hcl": `locals {
  hosts = csvdecode(file("hosts.csv"))
  tags  = jsondecode(file("tags.json"))
  more  = yamldecode(file("more.yaml"))
}
variable "greeting" {}
host "kvm" {
  for_each = { for h in local.hosts : h.name => h }
  uri      = "sim://${each.key}"
  labels   = { rack = each.value.rack }
}
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "10GiB"
}
image "os" { source = "https://images.example.org/os.qcow2" }
keypair "ops" { public_key = file("ops.pub") }
instance "web" {
  flavor    = flavor.s
  image     = image.os
  keypair   = keypair.ops
  metadata  = merge(local.tags, local.more)
  user_data = <<-EOT
    #!/bin/sh
    echo "${var.greeting}"
  EOT
}
instance "db" {
  flavor    = flavor.s
  image     = image.os
  user_data = templatefile("db.tpl", { name = "db" })
}
`,
	"zone.np.json":     "{\n  \"zone\": {\"az1\": {}}\n}\n",
	"site.auto.npvars": "greeting = \"Grüße\"\n",
	"hosts.csv":        "name,rack\nkvm1,a\nkvm2,b\n",
	"tags.json":        "{\n  \"team\": \"shop\"\n}\n",
	"more.yaml":        "tier: web\nsite: north\n",
	"ops.pub":          "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB/st0jfhbVU+O8d8f7Q9ZgaF5DEdgoISdGRq3Fj9MPd me@laptop\n",
	"db.tpl":           "#!/bin/sh\necho ${name}\n",
}

var sameSecrets = cmp.Comparer(func(a, b spec.Secret) bool {
	x, _ := a.Plain()
	y, _ := b.Plain()
	return x == y
})

// A spec doesn't depend on its files' encoding or line endings, so another user's checkout changes nothing.
func TestFilesSavedInAnyWay(t *testing.T) {
	want := mustLoad(t, fleet, Options{}).Spec
	for name, form := range savedForms {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{}
			for file, text := range fleet {
				files[file] = string(form.Encode([]byte(text)))
			}
			got := mustLoad(t, files, Options{})
			if diff := cmp.Diff(want, got.Spec, sameSecrets); diff != "" {
				t.Errorf("-plain +%s:\n%s", name, diff)
			}
			if script, _ := got.Spec.Instances[1].UserData.Plain(); strings.Contains(script, "\r") {
				t.Errorf("a guest's shell would get %q", script)
			}
			if string(got.Saved()["fleet.np.hcl"]) != files["fleet.np.hcl"] {
				t.Error("Saved isn't what is on disk")
			}
		})
	}
}

func TestValuesOfTheEnvironmentSavedInAnyWay(t *testing.T) {
	const src = "variable \"script\" { type = string }\nlocals { first = split(\"\\n\", var.script)[0] }\n" +
		"zone \"a\" { name = local.first }\n"
	for _, value := range []string{"az1", "az1\r", "az1\r\naz2\r\n"} {
		for _, opts := range []Options{
			{Env: []string{EnvPrefix + "script=" + value}}, {Vars: map[string]string{"script": value}},
		} {
			if name := mustLoad(t, map[string]string{"a.np.hcl": src}, opts).Spec.Zones[0].Name; name != "az1" {
				t.Errorf("%q is read as %q", value, name)
			}
		}
	}
}

func TestFilesInOtherEncodings(t *testing.T) {
	const src = "locals { x = file(\"x\") }\nzone \"a\" { name = local.x }\n"
	for _, files := range []map[string]string{
		{"a.np.hcl": src, "x": "name\nM\xfcller\n"},
		{"a.np.hcl": "zone \"a\" {\n  name = \"M\xfcller\"\n}\n"},
		{"a.np.hcl": "zone \"a\" {}\n", "b.auto.npvars": "#\nx = \"M\xfcller\"\n"},
	} {
		f, diags := load(t, files, Options{})
		got := diagnosticsText(f, diags)
		if !strings.Contains(got, "line 2") || !strings.Contains(got, "Save the file as UTF-8") {
			t.Errorf("got:\n%s", got)
		}
	}
}
