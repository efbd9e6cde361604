package operation

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// formatLiteral matches a disk format, and a file name that ends in one.
var formatLiteral = regexp.MustCompile(`^(\S*\.)?(qcow2|raw|img)$`)

// volumeCalls are the methods of a host that a disk.Ref calls on behalf of operations.
var volumeCalls = []string{
	"GetVolume", "CreateVolume", "ResizeVolume", "UploadVolume", "UploadCompared", "DownloadVolume", "SendVolume",
}

// copyCalls are the methods of a host or a disk.Ref that carry the data of a volume. CopyDisk is for snapshots, which
// are taken of a guest that may run.
var copyCalls = map[string][]string{
	"CopyVolume": nil, "SendVolume": nil, "LoadCopies": nil, "ChecksumFile": nil, "CopyFrom": nil, "Send": nil,
	"Download": nil, "Upload": nil, "CopyDisk": {"snapshot.go", "snapshot_disks.go"},
}

// Each copy of its own would choose a route, check room, compare and warn in its own way.
func TestOperationsLeaveIdleDisksToTransfer(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no source files: %v", err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok && copiesData(call, name) {
				t.Errorf("%s: copy through package transfer", files.Position(node.Pos()))
			}
		}
	}
}

func copiesData(call *ast.CallExpr, file string) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	if pkg, ok := method.X.(*ast.Ident); ok && pkg.Name == "transfer" {
		return false
	}
	allowed, copies := copyCalls[method.Sel.Name]
	isRefLoad := method.Sel.Name == "Load" && len(call.Args) > 1 // Those of package sync take less.
	return isRefLoad || copies && !slices.Contains(allowed, file)
}

// An operation that assumes files in a directory would have to be edited for each new type of pool.
func TestOperationsLeaveStorageToBackends(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no source files: %v", err)
	}
	inJournal, _ := filepath.Glob("journal/*.go")
	files := token.NewFileSet()
	for _, name := range append(names, inJournal...) {
		if strings.HasSuffix(name, "_test.go") {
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

type oneHost struct {
	hostwork.Hosts
	host hypervisor.Host
}

func (o oneHost) Host(context.Context, spec.Address) (hypervisor.Host, error) { return o.host, nil }

// A host that dies during a move between pools leaves its instance with disks in both.
func TestDiskOutsideItsInstancesPool(t *testing.T) {
	swap := state.Disk{Role: "swap", Path: "/new/swap", Format: "qcow2", Bytes: mib, Pool: state.Pool{Path: "/new"}}
	env := &Env{Env: hostwork.Env{
		Hosts: oneHost{host: sim.New(sim.Options{}).OpenDirect("a")}, Log: slog.New(slog.DiscardHandler),
		Limits: DefaultTimes().CallLimits(),
	}}
	r := &Runner{
		env: env, base: env.Begin(state.State{}, 1),
		op:   state.Operation{Pool: state.Pool{Path: "/old"}},
		inst: &state.Instance{Host: "host.a", Pool: state.Pool{Path: "/old"}, Disks: []state.Disk{swap}},
	}
	r.base.SkipClaims("host.a")
	if err := r.ensureVolume(t.Context(), swap, Image{}); err != nil {
		t.Fatal(err)
	}
	if err := r.growDisk(t.Context(), swap); err != nil {
		t.Errorf("a resize doesn't find it: %v", err)
	}
	image := r.journal().DiskImages("token")[0]
	if at := r.refOf("host.a", image).Path(); at != image.Path {
		t.Errorf("its image %s is looked for at %s", image.Path, at)
	}
}
