package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// name names a test or subtest, or a package if Test is empty.
type name struct{ Package, Test string }

func (n name) String() string { return strings.TrimSpace(path.Base(n.Package) + " " + n.Test) }

func (n name) top() name {
	n.Test, _, _ = strings.Cut(n.Test, "/")
	return n
}

// test is a top-level test, a fuzz test's seeds or an example.
type test struct {
	name
	tiers     []tier.Tier
	uses      string    // something that it uses and that belongs in CI
	needsLab  bool      // it is built only with the tag lab
	avoidRace bool      // it isn't built for the race detector
	raceTier  tier.Tier // the fastest tier that runs it under the race detector, if that isn't its own
	folder    *folder
}

// folder holds what the files of a package have in common.
type folder struct {
	path         string
	bytes        int
	isConcurrent bool
	helpsTests   bool
}

var (
	moduleLine      = regexp.MustCompile(`(?m)^module (\S+)`)
	testFunction    = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)
	startsGoroutine = regexp.MustCompile(`(?m)^\s+go |\.Go\b`)
	ignoredFolder   = regexp.MustCompile(`^([._].*|testdata|node_modules|bin)$`)
)

// readInventory returns all tests of a module. Large packages come first, so that no core is idle at the end of a run.
func readInventory(root string) ([]test, error) {
	goMod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	module := moduleLine.FindSubmatch(goMod)
	if module == nil {
		return nil, errors.Join(errors.New("run this at the top of the checkout"), err)
	}
	var tests []test
	var mistakes []error
	folders, graph := map[string]*folder{}, useGraph{}
	err = fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && file != "." && ignoredFolder.MatchString(entry.Name()):
			return fs.SkipDir
		case entry.IsDir():
			folders[file] = &folder{path: filepath.Join(root, file), helpsTests: helpsTests(file)}
		case strings.HasSuffix(file, ".go") && !strings.ContainsAny(entry.Name()[:1], "._"):
			dir := path.Dir(file)
			found, err := folders[dir].read(filepath.Join(root, file), path.Join(string(module[1]), dir), graph)
			tests, mistakes = append(tests, found...), append(mistakes, err)
		}
		return nil
	})
	deriveTiers(tests, graph)
	slices.SortStableFunc(tests, func(a, b test) int {
		return cmp.Or(b.folder.bytes-a.folder.bytes, cmp.Compare(a.Package, b.Package))
	})
	return tests, errors.Join(append(mistakes, err)...)
}

// read adds a Go file to the folder and the graph, and returns its tests.
func (f *folder) read(file, pkg string, graph useGraph) ([]test, error) {
	text, err := os.ReadFile(file)
	f.bytes += len(text)
	f.isConcurrent = f.isConcurrent || startsGoroutine.Match(text)
	hasTests := strings.HasSuffix(file, "_test.go")
	if err != nil || !hasTests && !f.helpsTests {
		return nil, err
	}
	positions := token.NewFileSet()
	syntax, err := parser.ParseFile(positions, file, text, parser.ParseComments)
	if err != nil {
		return nil, err
	}
	needsLab, avoidRace := !isBuilt(file), !isBuilt(file, "race")
	if !needsLab {
		graph.add(pkg, syntax)
	}
	isUnbuilt := needsLab && !isBuilt(file, "lab")
	// make test-platforms runs the tests that package platform has for other systems.
	if !hasTests || isUnbuilt && (build.Default.GOOS != "linux" || path.Base(pkg) == "platform") {
		return nil, nil
	}
	var tests []test
	var mistakes []error
	for _, fn := range testFunctions(syntax) {
		tiers, err := declaredTiers(fn.Body)
		switch {
		case isUnbuilt:
			err = errors.New("has a build constraint that no tier meets")
		case err == nil && needsLab && tiers[0] == tier.Quick:
			err = errors.New("uses the lab, so it must begin with tier.Of and tier.CI or tier.All")
		}
		if err != nil {
			mistakes = append(mistakes, fmt.Errorf("%s: %s %w", positions.Position(fn.Pos()), fn.Name, err))
			continue
		}
		tests = append(tests, test{name{pkg, fn.Name.Name}, tiers, "", needsLab, avoidRace, raceTier(fn), f})
	}
	return tests, errors.Join(mistakes...)
}

func isBuilt(file string, tags ...string) bool {
	context := build.Default
	context.BuildTags = tags
	matches, _ := context.MatchFile(filepath.Split(file)) // The compiler reports a malformed constraint.
	return matches
}

// testFunctions returns the functions of a file that go test runs.
func testFunctions(file *ast.File) (all []*ast.FuncDecl) {
	hasOutput := map[string]bool{}
	for _, e := range doc.Examples(file) {
		hasOutput["Example"+e.Name] = e.Output != "" || e.EmptyOutput
	}
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if ok && fn.Recv == nil && fn.Body != nil && fn.Name.Name != "TestMain" &&
			(testFunction.MatchString(fn.Name.Name) || hasOutput[fn.Name.Name]) {
			all = append(all, fn)
		}
	}
	return all
}

// declaredTiers returns the arguments of the call of tier.Of with which a test begins, or else tier.Quick.
func declaredTiers(body *ast.BlockStmt) ([]tier.Tier, error) {
	for i, statement := range body.List {
		var call *ast.CallExpr
		if s, ok := statement.(*ast.ExprStmt); ok {
			call, _ = s.X.(*ast.CallExpr)
		}
		if call == nil || types.ExprString(call.Fun) != "tier.Of" || len(call.Args) < 2 {
			continue
		}
		if i > 0 {
			return nil, errors.New("must call tier.Of in its first statement")
		}
		var tiers []tier.Tier
		for _, arg := range call.Args[1:] {
			word, isConstant := strings.CutPrefix(types.ExprString(arg), "tier.")
			t, err := tier.Parse(word)
			if tiers = append(tiers, t); !isConstant || err != nil || !slices.IsSorted(tiers) {
				return nil, errors.New("must give tier.Of constants such as tier.CI, the fastest first")
			}
		}
		return tiers, nil
	}
	return []tier.Tier{tier.Quick}, nil
}

// raceTier returns tier.All for a test whose comment has the directive of package tier, and else tier.Quick.
func raceTier(fn *ast.FuncDecl) tier.Tier {
	if fn.Doc != nil && slices.ContainsFunc(fn.Doc.List, func(c *ast.Comment) bool { return c.Text == tier.RaceInAll }) {
		return tier.All
	}
	return tier.Quick
}
