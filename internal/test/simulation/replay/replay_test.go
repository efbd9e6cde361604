package replay

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnknownGoIsLeftOut(t *testing.T) {
	_, err := toolchain{GOVERSION: "go1.99.1"}.patch(patches)
	if !errors.Is(err, ErrUnknownGo) || !strings.Contains(err.Error(), "go1.99.1; set GOTOOLCHAIN=") {
		t.Errorf("got %v", err)
	}
}

func TestPatchMustMatchExactly(t *testing.T) {
	g := toolchain{GOROOT: t.TempDir(), GOVERSION: knownGo}
	file := filepath.Join(g.GOROOT, "src", "a.go")
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("a b b"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if files, err := g.patch([]patch{{"a.go", 1, "a", "($0)"}, {"a.go", 2, "b", "c"}}); files[file] != "(a) c c" {
		t.Errorf("got %q, %v", files[file], err)
	}
	for _, text := range []string{"b", "absent"} {
		misfit := []patch{{"a.go", 1, text, ""}}
		if _, err := g.patch(misfit); err == nil || errors.Is(err, ErrUnknownGo) {
			t.Errorf("%q on the known Go: %v", text, err)
		}
		later := toolchain{GOROOT: g.GOROOT, GOVERSION: knownGo + "0"}
		if _, err := later.patch(misfit); !errors.Is(err, ErrUnknownGo) {
			t.Errorf("%q on a later Go: %v", text, err)
		}
	}
}

func TestGoInModuleCacheIsPatched(t *testing.T) {
	dir, cache := t.TempDir(), t.TempDir()
	installed, err := findGo(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	downloaded := filepath.Join(cache, "toolchain")
	if err := os.Symlink(installed.GOROOT, downloaded); err != nil {
		t.Skip(err)
	}
	t.Setenv("GOMODCACHE", cache)
	t.Setenv("GOROOT", downloaded)
	t.Setenv("GOTOOLCHAIN", "local")
	t.Chdir(dir)
	g, err := findGo(dir)
	if err != nil {
		t.Fatal(err)
	}
	index, err := Overlay{filepath.Join(g.GOROOT, "src", "added", "added.go"): "package added"}.write(dir)
	if err := errors.Join(err, g.run("list", "-overlay", index, "added")); err != nil {
		t.Error(err)
	}
}
