package operation

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// formatLiteral matches a disk format, and a file name that ends in one.
var formatLiteral = regexp.MustCompile(`^(\S*\.)?(qcow2|raw|img)$`)

// volumeCalls are the methods of a host that a disk.Ref calls on behalf of operations.
var volumeCalls = []string{
	"GetVolume", "CreateVolume", "ResizeVolume", "UploadVolume", "UploadCompared", "DownloadVolume",
}

// An operation that assumes files in a directory would have to be edited for each new type of pool.
func TestOperationsLeaveStorageToBackends(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no source files: %v", err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "timed") {
			continue
		}
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if assumesDirectory(node) {
				t.Errorf("%s: use a disk.Ref or the pool's traits", files.Position(node.Pos()))
			}
		}
	}
}

func assumesDirectory(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.ImportSpec:
		return strings.HasPrefix(n.Path.Value, `"path`)
	case *ast.BasicLit:
		return formatLiteral.MatchString(strings.Trim(n.Value, "\"`"))
	case *ast.BinaryExpr:
		text, ok := n.Y.(*ast.BasicLit)
		return ok && n.Op == token.ADD && text.Value == `"/"`
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		return ok && slices.Contains(volumeCalls, method.Sel.Name)
	}
	return false
}

func TestConfigDriveGoesToAPoolThatHoldsFiles(t *testing.T) {
	for pool, want := range map[state.Pool]string{
		{Path: "/p", Shared: true}:   "/p/np-u-config-0.img",
		{Path: "vms", Type: "other"}: state.DefaultPool + "/np-u-config-0.img",
	} {
		r := &Runner{inst: &state.Instance{UUID: "u", Pool: pool}}
		d := r.newDisk(hypervisor.DiskConfig, 1)
		if at := r.refOf("host.a", d); d.Path != want || at.Path() != want || at != r.homeRef("host.a", d) {
			t.Errorf("in %v: got %s at %v, want %s", pool, d.Path, at, want)
		}
	}
}
