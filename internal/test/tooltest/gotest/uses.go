package main

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"
)

// These are the things that put a test into CI, besides those for which a helper calls tier.Require.
const (
	realHosts         = "real hosts"
	realServer        = "a real server"
	backgroundProcess = "a background process"
	realWait          = "a wait in real time"
	realGoroutine     = "a goroutine in real time"
	awsSDK            = "AWS's SDK" // It takes so long to compile that its whole package is left to make test-all.
)

// usesOfFunctions says what a test uses if it mentions a function.
var usesOfFunctions = map[string]string{
	"time.Sleep": realWait, "time.Tick": realWait, "time.NewTicker": realWait,
	"net.Listen": realServer, "net.ListenUnix": realServer, "net.ListenUnixgram": realServer,
	"net.ListenPacket": realServer, "tls.Listen": realServer, "transport.Listen": realServer,
	"httptest.NewServer": realServer, "httptest.NewTLSServer": realServer, "httptest.NewUnstartedServer": realServer,
}

// symbol is a function, type or variable of a package, or a method as "type.method". A selector, whose type the syntax
// doesn't tell, is ".method". The empty name stands for the package's imports.
type symbol struct{ pkg, name string }

// declaration is what the source of a symbol mentions.
type declaration struct {
	refers    []symbol
	methods   []string // of a type
	uses      []string
	hasBubble bool // it calls synctest.Test, so its waits and goroutines take virtual time
}

// useGraph holds the declarations of test files and of packages that help tests. It doesn't follow calls into the
// product, whose time is virtual or real as the test chooses.
type useGraph map[symbol]*declaration

// helpsTests reports whether the ordinary files of a folder are written for tests.
func helpsTests(dir string) bool {
	return slices.ContainsFunc(strings.Split(dir, "/"), func(s string) bool { return strings.HasSuffix(s, "test") })
}

// slowUse returns something that a test or any of its helpers uses and that belongs in CI, or "" if there is nothing.
func (g useGraph) slowUse(t test) string {
	if t.needsLab {
		return realHosts
	}
	reached := g.reach(symbol{pkg: t.Package}, symbol{t.Package, t.Test})
	isVirtual := slices.ContainsFunc(reached, func(d *declaration) bool { return d.hasBubble })
	for _, d := range reached {
		for _, use := range d.uses {
			if !isVirtual || use != realWait && use != realGoroutine {
				return use
			}
		}
	}
	return ""
}

// reach returns the declarations to which some symbols lead. A method counts once its type and its name are mentioned.
func (g useGraph) reach(todo ...symbol) (reached []*declaration) {
	seen := map[symbol]bool{}
	methods := map[symbol][]symbol{} // those of the types so far, by their selector
	for ; len(todo) > 0; todo = todo[1:] {
		s := todo[0]
		if seen[s] {
			continue
		}
		seen[s] = true
		todo = append(todo, methods[s]...)
		if g[s] == nil {
			continue
		}
		reached, todo = append(reached, g[s]), append(todo, g[s].refers...)
		for _, name := range g[s].methods {
			selector, method := symbol{name: "." + name}, symbol{s.pkg, s.name + "." + name}
			methods[selector] = append(methods[selector], method)
			if seen[selector] {
				todo = append(todo, method)
			}
		}
	}
	return reached
}

func (g useGraph) at(pkg, name string) *declaration {
	s := symbol{pkg, name}
	if g[s] == nil {
		g[s] = &declaration{}
	}
	return g[s]
}

// add adds the declarations of a file.
func (g useGraph) add(pkg string, file *ast.File) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // The parser has checked it.
		if spec.Name != nil {
			imports[spec.Name.Name] = imported
		} else {
			imports[path.Base(imported)] = imported
		}
		if strings.HasPrefix(imported, "github.com/aws/") {
			g.at(pkg, "").uses = []string{awsSDK}
		}
	}
	read := func(name string, node ast.Node) {
		ast.Inspect(node, useReader{g.at(pkg, name), pkg, imports, localNames(node)}.visit)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			name := node.Name.Name
			if node.Recv != nil {
				receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(node.Recv.List[0].Type), "*"), "[")
				owner := g.at(pkg, receiver)
				owner.methods, name = append(owner.methods, name), receiver+"."+name
			}
			read(name, node)
		case *ast.TypeSpec:
			read(node.Name.Name, node)
		case *ast.ValueSpec:
			for _, name := range node.Names {
				read(name.Name, node)
			}
		default:
			return true
		}
		return false
	})
}

// useReader fills a declaration from its syntax.
type useReader struct {
	*declaration
	pkg     string
	imports map[string]string // paths, by name
	isLocal map[string]bool
}

func (r useReader) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl: // A method's name is not that of a function.
		ast.Inspect(&ast.FuncLit{Type: node.Type, Body: cmp.Or(node.Body, &ast.BlockStmt{})}, r.visit)
		return false
	case *ast.CommClause: // A timer whose case does something ends a test that hangs. Without a body it is a pause.
		ast.Inspect(&ast.BlockStmt{List: node.Body}, r.visit)
		return len(node.Body) == 0
	case *ast.SelectorExpr:
		r.readSelector(node)
		return false
	case *ast.CallExpr:
		return r.readCall(node)
	case *ast.Ident:
		if !r.isLocal[node.Name] {
			r.refers = append(r.refers, symbol{r.pkg, node.Name})
		}
	case *ast.GoStmt:
		r.uses = append(r.uses, realGoroutine)
	case *ast.UnaryExpr:
		if node.Op == token.ARROW && strings.HasPrefix(types.ExprString(node.X), "time.After(") {
			r.uses = append(r.uses, realWait)
		}
	}
	return true
}

// readCall notes what a call uses, and reports whether its arguments count.
func (r useReader) readCall(call *ast.CallExpr) bool {
	switch function := types.ExprString(call.Fun); {
	case function == "t.Run" && len(call.Args) == 2: // A subtest with a slower tier doesn't take its siblings along.
		if subtest, ok := call.Args[1].(*ast.FuncLit); ok {
			tiers, _ := declaredTiers(subtest.Body) // The subtest's own call of tier.Of fails if it is wrong.
			return len(tiers) == 0 || !isSlow(tiers[0])
		}
	case function == "tier.Require" && len(call.Args) == 3 && types.ExprString(call.Args[1]) == "tier.CI":
		r.uses = append(r.uses, strings.Trim(types.ExprString(call.Args[2]), `"`))
	case strings.HasSuffix(function, ".Start") && len(call.Args) == 0 && r.imports["exec"] == "os/exec":
		r.uses = append(r.uses, backgroundProcess)
	case strings.HasSuffix(function, ".Go"):
		r.uses = append(r.uses, realGoroutine)
	}
	return true
}

func (r useReader) readSelector(selector *ast.SelectorExpr) {
	first, _ := selector.X.(*ast.Ident)
	if first == nil || r.imports[first.Name] == "" || r.isLocal[first.Name] {
		r.refers = append(r.refers, symbol{name: "." + selector.Sel.Name})
		ast.Inspect(selector.X, r.visit)
		return
	}
	r.refers = append(r.refers, symbol{r.imports[first.Name], selector.Sel.Name})
	function := path.Base(r.imports[first.Name]) + "." + selector.Sel.Name
	if use := usesOfFunctions[function]; use != "" {
		r.uses = append(r.uses, use)
	}
	r.hasBubble = r.hasBubble || function == "synctest.Test"
}

// localNames returns the parameters, fields and short variables of a declaration, which hide the package's names.
func localNames(decl ast.Node) map[string]bool {
	isLocal := map[string]bool{}
	for node := range ast.Preorder(decl) {
		switch node := node.(type) {
		case *ast.Field:
			for _, name := range node.Names {
				isLocal[name.Name] = true
			}
		case *ast.AssignStmt:
			for _, left := range node.Lhs {
				if name, ok := left.(*ast.Ident); ok && node.Tok == token.DEFINE {
					isLocal[name.Name] = true
				}
			}
		}
	}
	return isLocal
}
