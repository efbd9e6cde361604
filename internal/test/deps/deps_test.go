package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/novaplan/novaplan/"

// sourceFiles lists the Go files of the module without tests, relative to its root.
func sourceFiles(t *testing.T) []string {
	return slices.DeleteFunc(goFiles(t), func(name string) bool { return strings.HasSuffix(name, "_test.go") })
}

// goFiles lists the tests too.
func goFiles(t *testing.T) (files []string) {
	err := filepath.WalkDir("../../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		ignored := strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" || entry.Name() == "node_modules"
		if entry.IsDir() && path != "../../.." && ignored {
			return fs.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(path, ".go") {
			return nil
		}
		files = append(files, strings.TrimPrefix(filepath.ToSlash(path), "../../../"))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 20 {
		t.Fatalf("looked at %d files only: the walk is broken", len(files))
	}
	return files
}

// parse parses one of sourceFiles.
func parse(t *testing.T, name string, mode parser.Mode) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../../"+name, nil, mode)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func importPath(spec *ast.ImportSpec) string {
	path, _ := strconv.Unquote(spec.Path.Value)
	return path
}

func under(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }
