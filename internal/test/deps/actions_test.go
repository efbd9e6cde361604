package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
)

// What differs between operations stands in their variants and sequences. Otherwise a new one would get the runner's
// and the queue's defaults in silence.
func TestRunnerAndQueueNameNoAction(t *testing.T) {
	set, names := token.NewFileSet(), map[string]bool{}
	parse := func(name string) *ast.File {
		file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	declaring, _ := filepath.Glob("../../../cluster/state/*.go")
	for _, name := range declaring {
		for node := range ast.Preorder(parse(name)) {
			if v, ok := node.(*ast.ValueSpec); ok {
				if of, ok := v.Type.(*ast.Ident); ok && (of.Name == "Action" || of.Name == "Kind") {
					names[v.Names[0].Name] = true
				}
			}
		}
	}
	if !names["Migrate"] || !names["Cold"] {
		t.Fatal("the constants of actions and kinds were not found")
	}
	for _, name := range []string{
		"operation/run.go", "internal/queue/queue.go", "internal/queue/lanes.go", "internal/queue/retry.go",
	} {
		for node := range ast.Preorder(parse("../../../reconcile/" + name)) {
			if s, ok := node.(*ast.SelectorExpr); ok && names[s.Sel.Name] {
				if in, ok := s.X.(*ast.Ident); ok && in.Name == "state" {
					t.Errorf("%s names %s; ask its state.Variant or its operation.Rules", set.Position(s.Pos()), s.Sel.Name)
				}
			}
		}
	}
}
