package deps

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// modeUsers are the functions outside the language that may use the field spec.Host.Mode, with the reason.
var modeUsers = map[string]string{
	"ModeOf":           "it answers for all others",
	"assume":           "it edits the spec for a what-if plan",
	"endMaintenance":   "it edits the spec, to see what would hold without the drains",
	"showModeChange":   "it shows the edit of the attribute",
	"findHosts":        "it reads the word in a block that drain is about to edit",
	"withoutDrains":    "it reads the files of a watcher, which may have no record at hand",
	"targetsOf":        "it works without a record",
	"IsDeclaredFenced": "it tells an operator's word from a recorded fencing, for a host that ModeOf calls fenced",
}

// The planner, the record and the executor must agree on whether a host is fenced, or a guest could run twice.
func TestOneAnswerForHostMode(t *testing.T) {
	l := newLoader(t, strings.TrimSuffix(module, "/"), module+"cmd/novaplan")
	mode, _, _ := types.LookupFieldOrMethod(l.checked[module+"spec"].Scope().Lookup("Host").Type(), false, nil, "Mode")
	used := map[string]bool{}
	for _, file := range l.files {
		for _, decl := range file.Decls {
			name := ""
			if f, ok := decl.(*ast.FuncDecl); ok {
				name = f.Name.Name
			}
			for node := range ast.Preorder(decl) {
				use, ok := node.(*ast.SelectorExpr)
				if !ok || l.info.Uses[use.Sel] != mode || l.isBelow(file, module+"spec") {
					continue
				}
				used[name] = true
				if modeUsers[name] == "" {
					t.Errorf("%s: use State.HostMode or State.ModeOf", l.fset.Position(use.Pos()))
				}
			}
		}
	}
	for name := range modeUsers {
		if !used[name] {
			t.Errorf("%s needs no exemption", name)
		}
	}
}

// isBelow reports whether a file belongs to the package root, or to one below it.
func (l *loader) isBelow(file *ast.File, root string) bool {
	for path, p := range l.checked {
		if under(path, root) && p.Scope().Innermost(file.Pos()) != nil {
			return true
		}
	}
	return false
}
