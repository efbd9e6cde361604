package lang

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
)

// everyForm returns diagnostics as text and as JSON.
func everyForm(t *testing.T, diags hcl.Diagnostics, files map[string]*hcl.File) string {
	t.Helper()
	var b strings.Builder
	if len(diags) == 0 || WriteText(&b, diags, files, TextOptions{}) != nil || WriteJSON(&b, diags, files) != nil {
		t.Fatal("there is no diagnostic")
	}
	return b.String()
}

func TestDiagnosticsQuoteNoGivenSecret(t *testing.T) {
	const declared = "variable \"db\" {\n  type = string\n  sensitive = true\n}\n" +
		"variable \"n\" {\n  type = number\n  default = 1\n}\n"
	for name, texts := range map[string][]string{
		"a.auto.npvars": {
			`db = hunter2`, `db = "hunter2`, `db = 'hunter2'`, `db "hunter2"`, `db: hunter2`, `dv = "hunter2"`,
			`db = "hunter2\q"`, `db = "a${hunter2}"`, `db = "x" hunter2`, `db = "hunter2", n = 2`, `hunter2!`,
			"db = \"a\"\ndb = \"hunter2\"", "db = <<EOT\nhunter2", `db = “hunter2”`, "db = [\n  hunter2,\n]",
		},
		"a.auto.npvars.json": {`{"db": hunter2}`, `{"db": "hunter2", "n": "many"}`, `{"db": "hunter2",}`, `{"db": "hunter2`},
		"given.txt":          {`db = hunter2`, `db = "hunter2`},
	} {
		for _, text := range texts {
			t.Run(name, func(t *testing.T) {
				dir := writeFolder(t, map[string]string{"a.np.hcl": declared, name: text + "\n"})
				var opts Options
				if name == "given.txt" {
					opts.VarFiles = []string{filepath.Join(dir, name)}
				}
				f, diags := Load(t.Context(), dir, opts)
				if got := everyForm(t, diags, f.Files); strings.Contains(got, "hunter2") || !strings.Contains(got, name) {
					t.Error(got)
				}
				if _, shown, diags := formatSource(name, []byte(text+"\n")); diags != nil && name == "a.auto.npvars" {
					if got := everyForm(t, diags, map[string]*hcl.File{name: {Bytes: shown}}); strings.Contains(got, "hunter2") {
						t.Error("fmt:", got)
					}
				}
			})
		}
	}
	f, diags := load(t, map[string]string{"a.np.hcl": declared, "a.auto.npvars": "db = \"x\"\nn = \"many\"\n"}, Options{})
	if got := diagnosticsText(f, diags); !strings.Contains(got, `n = "many"`) {
		t.Errorf("a line without a secret isn't quoted:\n%s", got)
	}
}

func TestDiagnosticsQuoteNoWrittenSecret(t *testing.T) {
	guest := func(line string) string { return "instance \"a\" {\n  vcpus = 1\n  ram = 512\n  " + line + "\n}\n" }
	fence := func(line string) string {
		return "host \"h\" {\n  uri = \"sim://h\"\n  fence {\n    agent = \"x\"\n    " + line + "\n  }\n}\n"
	}
	for _, text := range []string{
		guest(`metadata = { admin_pass = "hunter2", role = [] }`),
		guest(`metadata = { "admin_pass" : "hunter2" role = "a" }`),
		guest(`metadata = { admin_pass = hunter2 }`),
		guest(`metadata = { admin_pass = 'hunter2' }`),
		guest(`metadata = { admin_pass = "a"hunter2" }`),
		guest(`metadata = { admin_pass = var.x, role = [] }`) + `variable "x" { default = "hunter2" }`,
		guest(`name = sensitive("hunter2")`),
		fence(`options = { password = "hunter2", ip = [] }`),
		fence(`options = { ip = nowhere.x, passwd = "hunter2" }`),
		fence(`password = "hunter2"`),
		"variable \"x\" {\n  default = hunter2\n  sensitive = true\n}\n",
		"variable \"x\" {\n  sensitive = true\n  default = \"hunter2\n}\n",
		"variable \"x\" {\n  sensitive = true\n  default = {\n    a = hunter2\n  }\n}\n",
		`variable "x" { default = "hunter2", sensitive = true }`,
		`image "i" { source = "https://me:hunter2@example.org/a.qcow2" size = 1 }`,
	} {
		t.Run(text, func(t *testing.T) {
			f, diags := load(t, map[string]string{"a.np.hcl": text + "\n"}, Options{})
			if got := everyForm(t, diags, f.Files); strings.Contains(got, "hunter2") {
				t.Error(got)
			}
		})
	}
	for _, text := range []string{`url = "https://chat.example.org/hooks/hunter2`, `client_secret = 'hunter2'`} {
		f, diags := Parse("server.hcl", []byte(text+"\n"))
		if got := everyForm(t, diags, map[string]*hcl.File{"server.hcl": f}); strings.Contains(got, "hunter2") {
			t.Error(got)
		}
	}
}

func TestLinesWithoutSecretsStayReadable(t *testing.T) {
	for _, line := range []string{
		`options = { password = var.pw, ip = "a" }`, `password_file = "a"`, `variable "password" {`,
		`secret_key = file("a")`, `secrets_key = "a.key"`, `bypass = 1`, `password = "${var.pw}"`,
	} {
		if spans := secretSpans([]byte(line), 0); spans != nil {
			t.Errorf("%s is masked at %v", line, spans)
		}
	}
}
