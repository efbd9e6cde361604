package deps

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// messageReaders are the functions below reconcile that may inspect the text of an error, with the reason.
var messageReaders = map[string]string{
	"fencing.isRecorded":           "it avoids recording the same reason twice",
	"reply.IsAboutMonitors":        "it reads no word, and only chooses between two explanations",
	"reply.refusalByQEMU":          "QEMU has neither error codes nor translations",
	"reply.IsFreezeLapsed":         "QEMU's agent has neither error codes nor translations",
	"reply.IsUserUnknown":          "likewise",
	"reply.IsChpasswdMissing":      "likewise",
	"reply.IsKeyFileMissing":       "likewise",
	"reply.IsKeyFileDenied":        "likewise",
	"reply.IsKeyCommandMissing":    "likewise",
	"reconcile.explainWait":        "it avoids saying the same reason twice",
	"hypervisor.UnreachableReason": "it removes our own prefix for display",
	"reconcile.freezeInstance":     "it avoids recording the same reason twice",
	"operation.wrapStepError":      "it avoids repeating our own prefix",
}

// libvirt translates its messages, so neither the driver nor its callers may inspect them.
func TestNoDecisionOnMessages(t *testing.T) {
	loader := newLoader(t, module+"reconcile", module+"reconcile", module+"reconcile/hypervisor/libvirt/...")
	checkMessageUses(t, loader, "testdata/messages.go", messageReaders, taint{})
}

// proseFields are the names of the fields in which plans, the record and the log hold text for people.
var proseFields = []string{"Message", "Summary", "Detail", "Why", "Error", "Reason", "Waits", "Evidence", "Damage"}

// The simulation must not inspect any message, because rewording one would silently switch off a check or a remedy.
func TestSimulationReadsCodes(t *testing.T) {
	const path = module + "internal/test/simulation"
	p, err := build.ImportDir("../simulation", 0)
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Concat(p.GoFiles, p.TestGoFiles)
	for i := range names {
		names[i] = filepath.Join(p.Dir, names[i])
	}
	loader := newLoader(t, path, slices.Concat(p.Imports, p.TestImports)...)
	loader.check(t, path, names)
	readers := map[string]string{"simulation.findsBug": "it reads the simulation's own findings, and fails if none fits"}
	checkMessageUses(t, loader, "testdata/prose.go", readers, taint{prose: proseFields})
}

// The reasons why a function of the product may read the words of a message.
const (
	readsStoredRow = "released records hold this fact only in words, so these words are fixed"
	readsConstant  = "it compares with a public constant, which is a code that happens to be readable"
	onlyLaysOut    = "it only lays the text out, or avoids saying something twice"
)

// proseReaders are the functions that may read the words of a message, by the folder whose packages have them.
var proseReaders = map[string]map[string]string{
	"cluster/state": {
		"state.GaveWay":            readsStoredRow,
		"state.WasCancelledByHand": readsStoredRow,
		"state.isNetworkDisk":      readsStoredRow,
		"state.trashFile":          readsConstant,
		"state.recordFailure":      onlyLaysOut,
	},
	"planner": {
		"drift.isAttempt":    readsStoredRow,
		"drift.gapOfMessage": onlyLaysOut,
	},
	"cmd/novaplan": {
		"notify.addEvents":             readsStoredRow,
		"roll.awaitEarlier":            readsConstant,
		"roll.awaitReturn":             readsConstant,
		"roll.pause":                   readsConstant,
		"main.eventText":               onlyLaysOut,
		"reload.ToWire":                onlyLaysOut,
		"render.causeOf":               onlyLaysOut,
		"render.containsAddress":       onlyLaysOut,
		"render.folderSection":         onlyLaysOut,
		"render.mentions":              onlyLaysOut,
		"render.mentionsBytes":         onlyLaysOut,
		"render.sourceSuffix":          onlyLaysOut,
		"render.writeMessages":         onlyLaysOut,
		"render.writeRestoreElsewhere": onlyLaysOut,
		"connect.explainOpenError":     "it looks for a path, to choose between two explanations",
		"main.newSnapshot":             "it looks for the user's own argument, to add a hint",
	},
}

// Facts travel as fields, so that novaplan's sentences can be reworded.
func TestProductReadsFields(t *testing.T) {
	rules := taint{nearby: true, prose: slices.Concat(proseFields, []string{"Details", "Problem", "CancelReason"})}
	for root, readers := range proseReaders {
		t.Run(root, func(t *testing.T) {
			loader := newLoader(t, module+root, module+root+"/...", module+"planner", "log/slog", "regexp")
			checkMessageUses(t, loader, "testdata/prose.go", readers, rules)
		})
	}
}

// checkMessageUses fails if a loaded function that isn't among readers inspects a message, or if the findings in the
// file plants are not exactly its marked lines.
func checkMessageUses(t *testing.T, loader *loader, plants string, readers map[string]string, rules taint) {
	loader.check(t, "planted", []string{plants})
	found, used := map[int]bool{}, map[string]bool{}
	for _, use := range findMessageUses(loader.info, loader.files, rules) {
		switch at := loader.fset.Position(use.pos); {
		case at.Filename == plants:
			found[at.Line] = true
		case readers[use.function] == "":
			t.Errorf("%s: %s depends on a message's text or libvirt's raw code; use a field, a code, a sentinel or "+
				"package reply, or look at the host again", at, use.function)
		}
		used[use.function] = true
	}
	for function := range readers {
		if !used[function] {
			t.Errorf("%s needs no exemption", function)
		}
	}
	text, err := os.ReadFile(plants)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if want := strings.HasSuffix(line, "// found"); found[i+1] != want {
			t.Errorf("%s:%d: found is %t, want %t", plants, i+1, !want, want)
		}
	}
}

// loader type-checks some packages from source, and takes all others from the compiler.
type loader struct {
	fset     *token.FileSet
	info     *types.Info
	files    []*ast.File
	checked  map[string]*types.Package
	compiled types.Importer
}

// newLoader loads the packages that match the patterns, and their dependencies. It reads those below root from source.
func newLoader(t *testing.T, root string, patterns ...string) *loader {
	sourceFiles(t) // Reading the directories makes a new file invalidate the cached result.
	list := exec.Command("go", "list", "-deps", "-export", "-f",
		`{{.ImportPath}}|{{.Export}}|{{.Dir}}|{{join .GoFiles "|"}}`)
	list.Args = append(list.Args, patterns...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	l := &loader{fset: token.NewFileSet(), checked: map[string]*types.Package{}, info: &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{},
		Uses: map[*ast.Ident]types.Object{},
	}}
	exports := map[string]string{}
	l.compiled = importer.ForCompiler(l.fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	for line := range strings.Lines(string(out)) { // dependencies come first
		fields := strings.Split(strings.TrimSpace(line), "|")
		path, dir, names := fields[0], fields[2], fields[3:]
		exports[path] = fields[1]
		if under(path, root) {
			for i := range names {
				names[i] = filepath.Join(dir, names[i])
			}
			l.check(t, path, names)
		}
	}
	return l
}

func (l *loader) Import(path string) (*types.Package, error) {
	if p := l.checked[path]; p != nil {
		return p, nil
	}
	return l.compiled.Import(path)
}

func (l *loader) check(t *testing.T, path string, names []string) {
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(l.fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	p, err := (&types.Config{Importer: l}).Check(path, l.fset, files, l.info)
	if err != nil {
		t.Fatal(err)
	}
	l.checked[path], l.files = p, append(l.files, files...)
}

type messageUse struct {
	pos      token.Pos
	function string
}

// findMessageUses follows the text of errors through variables, fields, parameters and results, regardless of the order
// of statements. It returns the places that compare, search or parse such text.
func findMessageUses(info *types.Info, files []*ast.File, a taint) (uses []messageUse) {
	a.Info, a.holders = info, map[types.Object]bool{}
	for known := -1; known < len(a.holders); {
		known, uses = len(a.holders), nil
		for _, file := range files {
			for _, decl := range file.Decls {
				name, function := file.Name.Name, types.Object(nil)
				if f, ok := decl.(*ast.FuncDecl); ok {
					name, function = name+"."+f.Name.Name, info.Defs[f.Name]
				}
				for node := range ast.Preorder(decl) {
					a.propagate(node, function)
					if a.inspects(node) || file.Name.Name != "reply" && a.isLibraryField(node, "Code") {
						uses = append(uses, messageUse{node.Pos(), name})
					}
				}
			}
		}
	}
	return uses
}

// taint knows the variables and fields that may hold an error's text, and the functions that may return it.
type taint struct {
	*types.Info
	prose []string // the names of fields that always hold a message
	// nearby follows text only through local variables and the parameters of private functions. Where messages are
	// printed, they share tables and helpers with every name and address, which would all count as messages.
	// It also allows what doesn't depend on the wording: to compare two messages, and to mend white space.
	nearby  bool
	holders map[types.Object]bool
}

func (a *taint) objectOf(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return a.ObjectOf(e)
	case *ast.SelectorExpr:
		return a.ObjectOf(e.Sel)
	case *ast.IndexExpr:
		return a.objectOf(e.X)
	}
	return nil
}

// flow notes an assignment. It doesn't follow text into the record, whose steps hold both errors and names of files.
func (a *taint) flow(to types.Object, from ast.Expr) {
	if to == nil || to.Pkg() == nil || !a.isMessage(from) {
		return
	}
	v, isVariable := to.(*types.Var)
	if a.nearby && isVariable && !v.IsField() || !a.nearby && to.Pkg().Path() != module+"cluster/state" {
		a.holders[to] = true
	}
}

func (a *taint) propagate(node ast.Node, function types.Object) {
	switch n := node.(type) {
	case *ast.AssignStmt:
		for i, left := range n.Lhs {
			a.flow(a.objectOf(left), n.Rhs[min(i, len(n.Rhs)-1)])
		}
	case *ast.ValueSpec:
		for i, value := range n.Values {
			a.flow(a.ObjectOf(n.Names[i]), value)
		}
	case *ast.RangeStmt:
		a.flow(a.objectOf(n.Value), n.X)
	case *ast.KeyValueExpr:
		a.flow(a.objectOf(n.Key), n.Value)
	case *ast.ReturnStmt:
		for _, result := range n.Results {
			a.flow(function, result)
		}
	case *ast.CallExpr:
		if callee := a.objectOf(n.Fun); a.nearby && (callee == nil || callee.Exported()) {
			return
		}
		if signature, ok := a.TypeOf(n.Fun).(*types.Signature); ok && signature.Params().Len() > 0 {
			for i, arg := range n.Args {
				a.flow(signature.Params().At(min(i, signature.Params().Len()-1)).Origin(), arg)
			}
		}
	}
}

// isText reports whether values of a type consist of strings or bytes.
func isText(t types.Type) bool {
	switch t := t.Underlying().(type) {
	case *types.Basic:
		return t.Info()&types.IsString != 0 || t.Kind() == types.Byte
	case *types.Slice:
		return isText(t.Elem())
	case *types.Tuple:
		return t.Len() > 0 && isText(t.At(0).Type())
	}
	return false
}

func (a *taint) isError(e ast.Expr) bool {
	return !a.Types[e].IsNil() && types.AssignableTo(a.TypeOf(e), types.Universe.Lookup("error").Type())
}

func (a *taint) isLibraryField(node ast.Node, name string) bool {
	field, ok := node.(*ast.SelectorExpr)
	return ok && field.Sel.Name == name && a.packageOf(field) == "github.com/digitalocean/go-libvirt"
}

func (a *taint) packageOf(e ast.Expr) string {
	if o := a.objectOf(e); o != nil && o.Pkg() != nil {
		return o.Pkg().Path()
	}
	return ""
}

func (a *taint) isMessage(e ast.Expr) bool {
	if e == nil || a.TypeOf(e) == nil || !isText(a.TypeOf(e)) {
		return false
	}
	switch e := ast.Unparen(e).(type) {
	case *ast.BinaryExpr:
		return a.isMessage(e.X) || a.isMessage(e.Y)
	case *ast.SelectorExpr:
		if slices.Contains(a.prose, e.Sel.Name) {
			return true
		}
	case *ast.SliceExpr:
		return a.isMessage(e.X)
	case *ast.IndexExpr:
		return a.isMessage(e.X)
	case *ast.CallExpr:
		method, _ := e.Fun.(*ast.SelectorExpr)
		return method != nil && method.Sel.Name == "Error" || a.holders[a.objectOf(e.Fun)] ||
			slices.ContainsFunc(e.Args, a.isMessage) ||
			a.packageOf(e.Fun) == "fmt" && slices.ContainsFunc(e.Args, a.isError)
	}
	return a.isLibraryField(e, "Message") || a.holders[a.objectOf(e)]
}

// inspects reports whether a node's result depends on the words of a message. A test for "" doesn't.
func (a *taint) inspects(node ast.Node) bool {
	if a.nearby && a.ignoresWording(node) {
		return false
	}
	switch n := node.(type) {
	case *ast.BinaryExpr:
		return n.Op != token.ADD && types.ExprString(n.Y) != `""` && (a.isMessage(n.X) || a.isMessage(n.Y))
	case *ast.SwitchStmt:
		return a.isMessage(n.Tag)
	case *ast.IndexExpr:
		return a.isMessage(n.Index)
	case *ast.CallExpr:
		if !slices.ContainsFunc(n.Args, a.isMessage) {
			return false
		}
		switch a.packageOf(n.Fun) {
		case "regexp":
			return true
		case "fmt":
			return strings.HasPrefix(a.objectOf(n.Fun).Name(), "Sscan")
		case "slices":
			return a.TypeOf(n) == types.Typ[types.Bool] || a.TypeOf(n) == types.Typ[types.Int]
		case "strings", "bytes", "path", "strconv": // a string that they return is followed further
			return a.TypeOf(n) != types.Typ[types.String] && !strings.HasPrefix(a.objectOf(n.Fun).Name(), "Write")
		}
	}
	return false
}

// ignoresWording reports whether a node at most compares whole texts, none of them a constant, or splits one at spaces.
func (a *taint) ignoresWording(node ast.Node) bool {
	isConstant := func(e ast.Expr) bool { return a.Types[e].Value != nil }
	switch n := node.(type) {
	case *ast.BinaryExpr:
		return !isConstant(n.X) && !isConstant(n.Y)
	case *ast.IndexExpr:
		return true
	case *ast.CallExpr:
		name := types.ExprString(n.Fun)
		return name == "strings.Fields" || name == "slices.Contains" && !isConstant(n.Args[1])
	}
	return false
}
