package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"testing"
)

// The sizes beyond which a package or a function is split. Tests don't count.
const (
	maxPackageFiles  = 45
	maxPackageLines  = 5500
	maxFunctionLines = 60
)

// catalogues are packages of many small, parallel parts: commands, operations and kinds of block. They may be larger.
var catalogues = []string{"cluster/state", "reconcile/operation", "spec/lang"}

func TestSizes(t *testing.T) {
	files, lines := map[string]int{}, map[string]int{}
	for _, name := range sourceFiles(t) {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		text := set.File(file.Pos())
		files[path.Dir(name)]++
		lines[path.Dir(name)] += text.LineCount()
		for _, decl := range file.Decls {
			length := text.Line(decl.End()) - text.Line(decl.Pos()) + 1
			if f, ok := decl.(*ast.FuncDecl); ok && length > maxFunctionLines {
				t.Errorf("%s: %s has %d lines, the limit is %d", name, f.Name, length, maxFunctionLines)
			}
		}
	}
	for dir := range files {
		if !slices.Contains(catalogues, dir) && (files[dir] > maxPackageFiles || lines[dir] > maxPackageLines) {
			t.Errorf("%s has %d files and %d lines, the limits are %d and %d",
				dir, files[dir], lines[dir], maxPackageFiles, maxPackageLines)
		}
	}
}
