package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

// The lengths beyond which a function or a file is split. Tests don't count. A function is measured in statements, so
// nothing is gained by squeezing two into a line.
const (
	maxFunctionStatements = 55
	maxFileLines          = 500
)

func TestSizes(t *testing.T) {
	for _, name := range sourceFiles(t) {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "../../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if lines := set.File(file.Pos()).LineCount(); lines > maxFileLines {
			t.Errorf("%s has %d lines, the limit is %d", name, lines, maxFileLines)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && countStatements(f) > maxFunctionStatements {
				t.Errorf("%s: %s has %d statements, the limit is %d",
					name, f.Name, countStatements(f), maxFunctionStatements)
			}
		}
	}
}

// countStatements includes those in the heads of other statements, and in function literals. A flat switch counts as
// one: it is a table, and splitting it only hides its rows.
func countStatements(root ast.Node) (n int) {
	ast.Inspect(root, func(node ast.Node) bool {
		switch node.(type) {
		case *ast.BlockStmt:
		case ast.Stmt:
			n++
		}
		return !isFlatSwitch(node)
	})
	return n
}

// isFlatSwitch reports whether a node is a switch whose cases have at most one statement each, with no other inside it.
func isFlatSwitch(node ast.Node) bool {
	var body *ast.BlockStmt
	switch s := node.(type) {
	case *ast.SwitchStmt:
		body = s.Body
	case *ast.TypeSwitchStmt:
		body = s.Body
	default:
		return false
	}
	for _, clause := range body.List {
		n := 0
		for node := range ast.Preorder(clause) {
			if _, ok := node.(ast.Stmt); ok && node != clause {
				n++
			}
		}
		if n > 1 {
			return false
		}
	}
	return true
}

func TestOnlyAFlatSwitchCountsAsOneStatement(t *testing.T) {
	for body, want := range map[string]int{
		"switch x { case 1: return; case 2: f(); default: }": 1,
		"switch x { case 1: f(); return }":                   4,
		"switch x { case 1: if y { f() } }":                  4,
		"switch x { case 1: switch y { case 2: f() } }":      3,
	} {
		f, err := parser.ParseExpr("func() { " + body + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := countStatements(f); got != want {
			t.Errorf("%s counts as %d statements, want %d", body, got, want)
		}
	}
}

// The head of an if or a switch may set variables for its condition. An assignment to a field or an element outlasts
// the statement, and is overlooked there.
func TestHeadsAssignOnlyVariables(t *testing.T) {
	isNoVariable := func(x ast.Expr) bool {
		_, isName := x.(*ast.Ident)
		return !isName
	}
	for _, name := range goFiles(t) {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "../../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			var head ast.Stmt
			switch s := node.(type) {
			case *ast.IfStmt:
				head = s.Init
			case *ast.SwitchStmt:
				head = s.Init
			}
			var assigned []ast.Expr
			switch s := head.(type) {
			case *ast.AssignStmt:
				assigned = s.Lhs
			case *ast.IncDecStmt:
				assigned = []ast.Expr{s.X}
			}
			if slices.ContainsFunc(assigned, isNoVariable) {
				t.Errorf("%s:%d: give this assignment a line of its own", name, set.Position(head.Pos()).Line)
			}
		}
	}
}
