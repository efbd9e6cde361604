package deps

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"testing"
)

// impure is what the pure core must not import, nor anything below it: no I/O, goroutine, log or chance.
var impure = []string{
	"os", "syscall", "io/ioutil", "net", "log", "math/rand", "crypto/rand", "hash/maphash", "sync",
	"context", "runtime",
}

// harmless is what it may import all the same.
var harmless = []string{"net/netip"}

// clocks are the functions of package time that read the clock or wait for it.
var clocks = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTicker", "NewTimer"}

// isPure reports whether a package belongs to the pure core.
func isPure(dir string) bool {
	folder, _ := layerOf(dir)
	return under(dir, "planner") || dir == "reconcile/disk/newest" || dir == "reconcile/firmware/choice" ||
		dir == "internal/test/simulation/judge" ||
		slices.Contains(folders("spec internal/{advise,attribute,phrase,xmlpatch} cluster/state"), folder)
}

func TestCoreIsPure(t *testing.T) {
	for _, name := range sourceFiles(t) {
		if !isPure(path.Dir(name)) {
			continue
		}
		for _, found := range impurities(parse(t, name, parser.SkipObjectResolution)) {
			t.Errorf("%s is pure and may not use %s", name, found)
		}
	}
}

// impurities names the packages and the clocks that a file of the pure core uses and must not.
func impurities(file *ast.File) []string {
	var found []string
	clock := "" // what the file calls package time
	for _, spec := range file.Imports {
		path := importPath(spec)
		switch {
		case slices.ContainsFunc(impure, func(root string) bool { return under(path, root) }) &&
			!slices.Contains(harmless, path):
			found = append(found, path)
		case path == "time" && spec.Name != nil:
			clock = spec.Name.Name
		case path == "time":
			clock = "time"
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains(clocks, s.Sel.Name) {
			if x, ok := s.X.(*ast.Ident); ok && x.Name == clock {
				found = append(found, "time."+s.Sel.Name)
			}
		}
		return true
	})
	return found
}

func TestImpurities(t *testing.T) {
	for body, want := range map[string]string{
		`import "math/rand/v2"`:                               "[math/rand/v2]",
		`import "crypto/rand"`:                                "[crypto/rand]",
		`import "log/slog"`:                                   "[log/slog]",
		`import "net/netip"`:                                  "[]",
		`import "time"; var now = time.Now()`:                 "[time.Now]",
		`import "time"; var now = time.Now`:                   "[time.Now]",
		`import clock "time"; var _ = clock.Since(t)`:         "[time.Since]",
		`import "time"; var later = t.After(time.Unix(0, 0))`: "[]",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+body, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(impurities(file)); got != want {
			t.Errorf("%s: found %s, want %s", body, got, want)
		}
	}
}
