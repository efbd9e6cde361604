package lang

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A confined spec can't read outside its directory by any route, but may follow links within it.
func TestConfined(t *testing.T) {
	const secret = "hunter2"
	for name, c := range map[string]struct {
		spec string
		make func(dir, outside string) error
		want string // of the diagnostics; "" for none
	}{
		"in the folder":    {`output "x" { value = file("in.txt") }`, nil, ""},
		"through a link":   {`output "x" { value = file("link") }`, link("in.txt", "link"), ""},
		"through a folder": {`output "x" { value = file("..data/in.txt") }`, link(".", "..data"), ""},
		"by dots":          {`output "x" { value = file("../outside/secret") }`, nil, "outside of the folder"},
		"absolute":         {`output "x" { value = file("OUTSIDE/secret") }`, nil, "outside of the folder"},
		"what isn't there": {`output "x" { value = file("../nothing") }`, nil, "outside of the folder"},
		"a link out": {`output "x" { value = file("link") }`, link("../outside/secret", "link"),
			"outside of the folder"},
		"a folder that leads out": {`output "x" { value = file("sub/secret") }`, link("../outside", "sub"),
			"outside of the folder"},
		"home": {`output "x" { value = file("~/.ssh/id_rsa") }`, nil, "outside of the folder"},
		"a template": {`output "x" { value = templatefile("../outside/secret", {}) }`, nil,
			"outside of the folder"},
		"a digest":        {`output "x" { value = filesha256("../outside/secret") }`, nil, "outside of the folder"},
		"existence":       {`output "x" { value = fileexists("../outside/secret") }`, nil, "outside of the folder"},
		"a list":          {`output "x" { value = fileset("..", "**") }`, nil, "outside of the folder"},
		"a spec file":     {``, link("../outside/secret", "more.np.hcl"), "outside of the folder"},
		"a values file":   {``, link("../outside/secret", "more.auto.npvars"), "outside of the folder"},
		"nothing":         {`output "x" { value = fileexists("none/none") }`, nil, ""},
		"a dangling link": {`output "x" { value = fileexists("link") }`, link("none", "link"), ""},
		"a dangling link out": {`output "x" { value = fileexists("link") }`, link("../outside/none", "link"),
			"outside of the folder"},
		"nothing in a folder that leads out": {`output "x" { value = fileexists("sub/none") }`,
			link("../outside", "sub"),
			"outside of the folder"},
		"links in a row": {`output "x" { value = fileexists("one/none") }`,
			links("two", "one", "../spec/three", "two", "../outside", "three"), "outside of the folder"},
		"up from where a link leads": {`output "x" { value = fileexists("link") }`,
			links("../outside/.ssh", "sub", "sub/../none", "link"), "outside of the folder"},
		"out and in again": {`output "x" { value = file("link") }`, link("../outside/../spec/in.txt", "link"), ""},
		"a circle": {`output "x" { value = fileexists("a") }`, links("b", "a", "a", "b"),
			"too many levels of symbolic links"},
	} {
		t.Run(name, func(t *testing.T) {
			base := t.TempDir()
			dir, outside := filepath.Join(base, "spec"), filepath.Join(base, "outside")
			t.Setenv("HOME", outside)
			write := func(path, text string) {
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			write(filepath.Join(outside, "secret"), secret)
			write(filepath.Join(outside, ".ssh/id_rsa"), secret)
			write(filepath.Join(dir, "in.txt"), "fine")
			write(filepath.Join(dir, "main.np.hcl"), strings.ReplaceAll(c.spec, "OUTSIDE", outside))
			if c.make != nil {
				if err := c.make(dir, outside); err != nil {
					t.Fatal(err)
				}
			}
			f, diags := Load(t.Context(), dir, Options{Confined: true})
			if c.spec != "" && !diags.HasErrors() {
				_, more := f.Outputs(nil)
				diags = append(diags, more...)
			}
			var text strings.Builder
			if err := WriteText(&text, diags, f.Files, TextOptions{}); err != nil {
				t.Fatal(err)
			}
			got := text.String()
			if strings.Contains(got, secret) {
				t.Errorf("the secret is shown: %s", got)
			}
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("want %q, got %q", c.want, got)
			}
		})
	}
}

func link(to, name string) func(dir, outside string) error {
	return func(dir, _ string) error { return os.Symlink(to, filepath.Join(dir, name)) }
}

// links creates symbolic links from pairs of target and name.
func links(pairs ...string) func(dir, outside string) error {
	return func(dir, outside string) error {
		for i := 0; i < len(pairs); i += 2 {
			if err := link(pairs[i], pairs[i+1])(dir, outside); err != nil {
				return err
			}
		}
		return nil
	}
}

// The files that a spec reads are reported for watching, even if the spec has errors.
func TestReads(t *testing.T) {
	dir := writeFolder(t, map[string]string{
		"main.np.hcl": `
locals {
  a = file("a.txt")
  b = fileexists("b.txt")
  c = fileset("keys", "*.pub")
  d = templatefile("d.tftpl", { x = 1 })
}
oops {}`,
		"a.txt": "A", "d.tftpl": "$${x}",
	})
	f, diags := Load(t.Context(), dir, Options{})
	if !diags.HasErrors() {
		t.Error("the mistake isn't found")
	}
	var got []string
	for path, content := range f.Reads() {
		got = append(got, filepath.Base(path)+"="+string(content))
	}
	slices.Sort(got)
	if diff := cmp.Diff([]string{"a.txt=A", "b.txt=", "d.tftpl=$${x}", "keys="}, got); diff != "" {
		t.Error(diff)
	}
}
