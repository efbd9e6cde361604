// Package replay builds test binaries in which a seed decides everything that Go leaves to chance in a synctest bubble.
// It patches the sources of the installed Go through a build overlay. Only tests use it. Begin with Build.
//
// Such a binary must run with GOMAXPROCS=1 and call Seed before its first bubble, which is the only one that replays.
package replay

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// ErrUnknownGo means that the patches don't fit the installed Go.
var ErrUnknownGo = errors.New("exact replay is left out")

// Overlay holds the texts that replace source files in a build, by absolute path.
type Overlay map[string]string

// Build compiles the tests of the current directory with the patched Go and the given files, and returns the binary.
// It keeps everything in dir, and links only if the binary there is out of date.
func Build(dir string, files Overlay) (string, error) {
	g, err := findGo(dir)
	if err != nil {
		return "", err
	}
	patched, err := g.patch(patches)
	if err != nil {
		return "", err
	}
	maps.Copy(patched, files)
	return g.compile(dir, patched, "-tags=replay", "-gcflags=all=-dwarf=false")
}

// BuildOrdinary is like Build, but leaves Go as it is.
func BuildOrdinary(dir string, files Overlay) (string, error) {
	g, err := findGo(dir)
	if err != nil {
		return "", err
	}
	return g.compile(dir, files)
}

// toolchain is an installation of Go, as go env describes it.
type toolchain struct{ GOROOT, GOMODCACHE, GOVERSION, GOEXE string }

// findGo returns the installed Go. One that the go command has downloaded is in the module cache, where overlays are
// refused, so it is reached through a symbolic link in dir.
func findGo(dir string) (g toolchain, err error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOMODCACHE", "GOVERSION", "GOEXE").Output()
	if err != nil {
		return g, fmt.Errorf("go env: %w", err)
	}
	if err := errors.Join(json.Unmarshal(out, &g), os.MkdirAll(dir, 0o755)); err != nil {
		return g, err
	}
	if rel, err := filepath.Rel(g.GOMODCACHE, g.GOROOT); err != nil || !filepath.IsLocal(rel) {
		return g, nil
	}
	link := filepath.Join(dir, "goroot")
	if target, _ := os.Readlink(link); target != g.GOROOT {
		_ = os.Remove(link)
		err = os.Symlink(g.GOROOT, link)
	}
	g.GOROOT = link
	return g, err
}

// patch returns the patched sources.
func (g toolchain) patch(patches []patch) (Overlay, error) {
	const remedy = "set GOTOOLCHAIN=" + knownGo + ", or update internal/test/simulation/replay/patches.go"
	if name, _, _ := strings.Cut(g.GOVERSION, " "); version.Lang(name) != version.Lang(knownGo) {
		return nil, fmt.Errorf("%w: there are no patches for %s; %s", ErrUnknownGo, g.GOVERSION, remedy)
	}
	files := Overlay{}
	for _, p := range patches {
		path := filepath.Join(g.GOROOT, "src", p.file)
		if files[path] == "" {
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(source)
		}
		if n := strings.Count(files[path], p.text); n != p.count {
			err := fmt.Errorf("%s of %s has %q %d times instead of %d", p.file, g.GOVERSION, p.text, n, p.count)
			if g.GOVERSION != knownGo {
				err = fmt.Errorf("%w: %w; %s", ErrUnknownGo, err, remedy)
			}
			return nil, err
		}
		files[path] = strings.ReplaceAll(files[path], p.text, strings.ReplaceAll(p.replacement, "$0", p.text))
	}
	for file, code := range additions {
		files[filepath.Join(g.GOROOT, "src", file)] += code
	}
	return files, nil
}

func (g toolchain) compile(dir string, files Overlay, flags ...string) (string, error) {
	unlock, err := lockedfile.MutexAt(filepath.Join(dir, "lock")).Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	index, err := files.write(dir)
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "tests"+g.GOEXE)
	return binary, g.run(append([]string{
		"test", "-c", "-o", binary, "-overlay", index, "-vet=off", "-race=false", "-trimpath", "-buildvcs=false",
		"-ldflags=-w",
	}, flags...)...)
}

// run runs the go command.
func (g toolchain) run(args ...string) error {
	cmd := exec.Command(filepath.Join(g.GOROOT, "bin", "go"), args...)
	cmd.Env = append(os.Environ(), "GOROOT="+g.GOROOT, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

// write stores the overlay in dir, and returns the argument for -overlay.
func (o Overlay) write(dir string) (string, error) {
	paths := map[string]string{}
	for path, text := range o {
		paths[path] = filepath.Join(dir, filepath.Base(filepath.Dir(path))+"_"+filepath.Base(path)+".txt")
		if err := os.WriteFile(paths[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": paths})
	if err != nil {
		return "", err
	}
	index := filepath.Join(dir, "overlay.json")
	return index, os.WriteFile(index, data, 0o644)
}
