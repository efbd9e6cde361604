package lang

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/unicode/norm"
)

// writeTree writes empty files, with the folders that they are in. "a -> b" is a link.
func writeTree(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		name, target, linked := strings.Cut(name, " -> ")
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil && linked {
			err = os.Symlink(target, path)
		} else if err == nil {
			err = os.WriteFile(path, nil, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// outputOf evaluates an expression in a folder, as text.
func outputOf(t *testing.T, dir, expr string, opts Options) string {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte("zone \"a\" {}\noutput \"x\" { value = "+expr+" }\n"),
		0o644); err != nil {
		t.Fatal(err)
	}
	f, diags := Load(t.Context(), dir, opts)
	if !diags.HasErrors() {
		out, more := f.Outputs(nil)
		if diags = more; len(out) == 1 {
			return string(out[0].JSON)
		}
	}
	return diagnosticsText(f, diags)
}

// A pattern's matches decide which instances exist, so they must be exact.
func TestFileSet(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "spec")
	writeTree(t, base, "spec/vms/a.yaml", "spec/vms/b.yml", "spec/vms/c.txt", "spec/vms/deep/er/d.yaml",
		"spec/vms/dir.yaml/e.txt", "spec/vms/{x}.yaml",
		"spec/links/f.yaml -> ../vms/a.yaml", "spec/links/more -> ../vms/deep", "spec/links/back -> ..",
		"spec/links/.#g.yaml -> ann@pc.123",
		"spec/linked -> vms", "spec/away -> ../elsewhere", "elsewhere/h.yaml", "broken/i.yaml -> nothing",
		"spec/mac/"+norm.NFD.String("köln.yaml"))
	for expr, want := range map[string]string{
		`fileset("vms", "*.yaml")`:                    `["a.yaml","{x}.yaml"]`,
		`fileset("vms", "./*.yaml")`:                  `["a.yaml","{x}.yaml"]`,
		`fileset("vms", "*.{yaml,yml}")`:              `["a.yaml","b.yml","{x}.yaml"]`,
		`fileset("vms", "{a,c,deep/{er,x}/d}.*")`:     `["a.yaml","c.txt","deep/er/d.yaml"]`,
		`fileset("vms", "\\{*.yaml")`:                 `["{x}.yaml"]`,
		`fileset("vms", "[!ab]*.*")`:                  `["c.txt","{x}.yaml"]`,
		`fileset("vms", "**/*.yaml")`:                 `["a.yaml","deep/er/d.yaml","{x}.yaml"]`,
		`fileset("vms", "deep/**")`:                   `["deep/er/d.yaml"]`,
		`fileset("vms", "../links/*.yaml")`:           `["../links/f.yaml"]`,
		`fileset("./vms/", "a.yaml")`:                 `["a.yaml"]`,
		`fileset("vms", "none.yaml")`:                 `[]`,
		`fileset("linked", "*.yml")`:                  `["b.yml"]`,
		`fileset(".", "linked/*.yml")`:                `["linked/b.yml"]`,
		`fileset("links", "**/*.yaml")`:               `["back/away/h.yaml","back/linked/a.yaml",`,
		`fileset("links", "more/**/*.yaml")`:          `["more/er/d.yaml"]`,
		`fileset("links", "*.yaml")`:                  `["f.yaml"]`,
		`fileset("away", "*")`:                        `["h.yaml"]`,
		`fileset("mac", "k*.yaml")`:                   `["köln.yaml"]`,
		`fileset("mac", "köln.*")`:                    `["köln.yaml"]`,
		`file("mac/köln.yaml")`:                       `""`,
		`fileexists("mac/köln.yaml")`:                 `true`,
		`fileexists("mac/kölle.yaml")`:                `false`,
		`fileexists("vms")`:                           `"vms" is a folder, not a file`,
		`fileset("../broken", "*.yaml")`:              `"i.yaml": no such file or directory`,
		`fileset("gone", "*.yaml")`:                   `folder "gone": no such file or directory`,
		`fileset("vms", "*.{yaml")`:                   "has an unmatched brace",
		`fileset("vms", "*.yaml}")`:                   "has an unmatched brace",
		`fileset("vms", "[a")`:                        "is no pattern",
		`fileset("vms", "` + many("{a,b}", 12) + `")`: "limited to 1000 alternatives",
	} {
		if got := outputOf(t, dir, expr, Options{}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", expr, got, want)
		}
	}
}

func many(s string, n int) string { return strings.Repeat(s, n) }

// In a confined spec, a pattern outside the directory is an error. An empty result would terminate instances.
func TestConfinedFileSet(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "spec")
	writeTree(t, base, "spec/vms/a.yaml", "spec/linked -> vms",
		"elsewhere/h.yaml", "spec/disk.qcow2 -> ../elsewhere/disk.qcow2", "spec/out/away -> ../../elsewhere")
	for expr, want := range map[string]string{
		`fileset("linked", "*.yaml")`:   `["a.yaml"]`,
		`fileset(".", "*/*.yaml")`:      `["linked/a.yaml","vms/a.yaml"]`,
		`fileset("vms", "../../*/*")`:   "outside of the folder",
		`fileset("out", "**/*.yaml")`:   "outside of the folder",
		`fileset("out/away", "*")`:      "outside of the folder",
		`fileset(".", "disk.*")`:        "outside of the folder",
		`fileset(".", "vms/**/*.yaml")`: `["vms/a.yaml"]`,
	} {
		if got := outputOf(t, dir, expr, Options{Confined: true}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", expr, got, want)
		}
	}
	if err := os.Remove(filepath.Join(dir, "out/away")); err != nil {
		t.Fatal(err)
	}
	if got := outputOf(t, dir, `fileset(".", "**/*.yaml")`,
		Options{Confined: true}); got != `["linked/a.yaml","vms/a.yaml"]` {
		t.Errorf("a linked image is in the way: %s", fmt.Sprint(got))
	}
}
