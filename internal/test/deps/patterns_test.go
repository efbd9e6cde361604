package deps

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"strings"
	"testing"
)

// Every command would pay for a pattern that a package variable compiles. A lazy one could hide a mistake until a user
// needs it, so this test compiles them all.
func TestPatternsAreLazyAndValid(t *testing.T) {
	set, packages := token.NewFileSet(), map[string][]*ast.File{}
	for _, name := range sourceFiles(t) {
		if under(name, "internal/test") {
			continue
		}
		file, err := parser.ParseFile(set, "../../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
	}
	for _, files := range packages {
		for at, mistake := range patternMistakes(set, files...) {
			t.Errorf("%s: %s", at, mistake)
		}
	}
}

// patternMistakes returns what is wrong with the patterns of one package.
func patternMistakes(set *token.FileSet, files ...*ast.File) map[token.Position]string {
	// Constants need no imports, whose absence causes errors.
	config := types.Config{IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := config.Check("", set, files, nil)
	mistakes := map[token.Position]string{}
	for _, file := range files {
		for _, decl := range file.Decls {
			function, isFunction := decl.(*ast.FuncDecl)
			runsAtStart := !isFunction || function.Name.Name == "init"
			for node := range ast.Preorder(decl) {
				call, isCall := node.(*ast.CallExpr)
				if !isCall {
					continue
				}
				switch name, at := types.ExprString(call.Fun), set.Position(call.Pos()); {
				case runsAtStart && strings.HasPrefix(name, "regexp.MustCompile"):
					mistakes[at] = "every command would compile this pattern; use lazy.Regexp"
				case name == "lazy.Regexp":
					pattern, _ := types.Eval(set, pkg, token.NoPos, types.ExprString(call.Args[0]))
					if pattern.Value == nil {
						mistakes[at] = "a lazy pattern must consist of constants of its package"
					} else if _, err := regexp.Compile(constant.StringVal(pattern.Value)); err != nil {
						mistakes[at] = err.Error()
					}
				}
			}
		}
	}
	return mistakes
}

func TestWrongPatternsAreFound(t *testing.T) {
	for source, want := range map[string]int{
		`var a = []any{regexp.MustCompile("a")}`:            1,
		`func init() { a = regexp.MustCompile("a") }`:       1,
		`func f() { regexp.MustCompile("a") }`:              0,
		`const open = "("; var a = lazy.Regexp(open + ")")`: 0,
		`const open = "("; var a = lazy.Regexp(open + "a")`: 1,
		`var text = "a"; var a = lazy.Regexp(text)`:         1,
	} {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "", "package p; "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := patternMistakes(set, file); len(got) != want {
			t.Errorf("%s: found %v, want %d", source, got, want)
		}
	}
}
