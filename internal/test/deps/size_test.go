package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

// The lengths beyond which a function or a file is split. Tests don't count.
const (
	maxFunctionLines = 60
	maxFileLines     = 500
)

func TestSizes(t *testing.T) {
	for _, name := range sourceFiles(t) {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "../../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		text := set.File(file.Pos())
		if text.LineCount() > maxFileLines {
			t.Errorf("%s has %d lines, the limit is %d", name, text.LineCount(), maxFileLines)
		}
		for _, decl := range file.Decls {
			length := text.Line(decl.End()) - text.Line(decl.Pos()) + 1
			if f, ok := decl.(*ast.FuncDecl); ok && length > maxFunctionLines {
				t.Errorf("%s: %s has %d lines, the limit is %d", name, f.Name, length, maxFunctionLines)
			}
		}
	}
}
