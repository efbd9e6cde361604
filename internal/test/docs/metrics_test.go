package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestGeneratedMetrics lists the metrics from their declarations, because no scrape has all of them.
func TestGeneratedMetrics(t *testing.T) {
	files, err := filepath.Glob(root + "/cmd/novaplan/internal/daemon/metrics/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok {
				rows = append(rows, rowsOfMetric(call)...)
			}
		}
	}
	if slices.Sort(rows); len(rows) < 60 {
		t.Fatalf("found only %d metrics: a pattern is broken", len(rows))
	}
	checkGenerated(t, "docs/reference/metrics.md", "\n| metric | labels | meaning |\n|---|---|---|\n"+strings.Join(rows, ""))
}

// rowsOfMetric returns what a call declares, if anything.
func rowsOfMetric(call *ast.CallExpr) []string {
	var name, help ast.Expr
	var labels []ast.Expr
	switch function := types.ExprString(call.Fun); {
	case function == "gauge" || function == "prometheus.NewDesc":
		name, help, labels = call.Args[0], call.Args[1], call.Args[2:]
	case strings.HasPrefix(function, "prometheus.NewCounter") || strings.HasPrefix(function, "prometheus.NewHistogram"):
		fields := map[string]ast.Expr{}
		for _, element := range call.Args[0].(*ast.CompositeLit).Elts {
			field := element.(*ast.KeyValueExpr)
			fields[types.ExprString(field.Key)] = field.Value
		}
		name, help, labels = fields["Name"], fields["Help"], call.Args[1:]
	}
	if name == nil || literalsIn(name) == nil {
		return nil
	}
	row := func(prefix string, labels ...string) string {
		return fmt.Sprintf("| `%s%s` | %s | %s |\n",
			prefix, literalsIn(name)[0], strings.Join(labels, ", "), strings.Join(literalsIn(help), ""))
	}
	if strings.HasPrefix(types.ExprString(name), "of +") { // What guests use is declared once for hosts and instances.
		return []string{row("host_guests_", "host"), row("instance_", "address")}
	}
	return []string{row("", literalsIn(labels...)...)}
}

// literalsIn returns the strings that are written out in expressions.
func literalsIn(expressions ...ast.Expr) (texts []string) {
	for _, e := range expressions {
		for node := range ast.Preorder(e) {
			if literal, ok := node.(*ast.BasicLit); ok {
				text, _ := strconv.Unquote(literal.Value)
				texts = append(texts, text)
			}
		}
	}
	return texts
}
