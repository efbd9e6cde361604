package lang

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// Dates, versions and telephone numbers without quotes are numbers, or are calculated: 2026-12-24 is 1990, and 1.10 is
// 1.1. Where a text is wanted, they were meant as they stand.

// passingOn are functions whose result has the arguments as they are.
var passingOn = map[string]bool{
	"merge": true, "tomap": true, "tolist": true, "toset": true, "concat": true, "coalesce": true, "try": true,
	"tostring": true,
}

// deepestOrigin bounds how far back a value is followed.
const deepestOrigin = 20

// warnNumbers warns of numbers in an expression that become other texts than they are written, where its value is
// converted to typ.
func (ev *evaluator) warnNumbers(expr hcl.Expression, typ cty.Type, depth int) {
	if depth > deepestOrigin {
		return
	}
	switch e := expr.(type) {
	case *hclsyntax.ParenthesesExpr:
		ev.warnNumbers(e.Expression, typ, depth+1)
	case *hclsyntax.ConditionalExpr:
		ev.warnNumbers(e.TrueResult, typ, depth+1)
		ev.warnNumbers(e.FalseResult, typ, depth+1)
	case *hclsyntax.FunctionCallExpr:
		for _, arg := range e.Args {
			if passingOn[e.Name] {
				ev.warnNumbers(arg, typ, depth+1)
			}
		}
	case *hclsyntax.TupleConsExpr:
		for _, inner := range e.Exprs {
			if typ.IsListType() || typ.IsSetType() {
				ev.warnNumbers(inner, typ.ElementType(), depth+1)
			}
		}
	case *hclsyntax.ObjectConsExpr:
		for _, item := range e.Items {
			switch name := keyOf(item); {
			case typ.IsMapType():
				ev.warnNumbers(item.ValueExpr, typ.ElementType(), depth+1)
			case typ.IsObjectType() && typ.HasAttribute(name):
				ev.warnNumbers(item.ValueExpr, typ.AttributeType(name), depth+1)
			}
		}
	case *hclsyntax.ScopeTraversalExpr:
		if origin := ev.origin(e.Traversal); origin != nil {
			ev.warnNumbers(origin, typ, depth+1)
		}
	case *hclsyntax.LiteralValueExpr, *hclsyntax.BinaryOpExpr, *hclsyntax.UnaryOpExpr:
		if typ == cty.String {
			ev.warnNumber(expr)
		}
	}
}

func keyOf(item hclsyntax.ObjectConsItem) string {
	if v, diags := item.KeyExpr.Value(nil); !diags.HasErrors() && v.Type() == cty.String && v.IsKnown() && !v.IsNull() {
		return v.AsString()
	}
	return ""
}

// origin returns the expression that a reference to a local value or a variable leads to, nil when that can't be told.
func (ev *evaluator) origin(t hcl.Traversal) hcl.Expression {
	name, _ := stepName(t, 1)
	var expr hcl.Expression
	if l := ev.locals[name]; t.RootName() == "local" && l != nil {
		expr = l.item.expr
	} else if v := ev.variables[name]; t.RootName() == "var" && v != nil && !v.sensitive {
		expr = v.written
	}
	for i := 2; i < len(t); i++ {
		object, ok := expr.(*hclsyntax.ObjectConsExpr)
		step, named := stepName(t, i)
		if expr = nil; !ok || !named {
			return nil
		}
		for _, item := range object.Items {
			if keyOf(item) == step {
				expr = item.ValueExpr
			}
		}
	}
	return expr
}

// likeText are numbers with something between them that hardly anybody calculates with.
var likeText = regexp.MustCompile(`^[0-9][0-9eE.]*(?:[-/][0-9.]+)*$|^[0-9]+(?: [-/] [0-9]+){2,}$`)

func (ev *evaluator) warnNumber(expr hcl.Expression) {
	rng := expr.Range()
	f := ev.files[rng.Filename]
	if f == nil || !rng.CanSliceBytes(f.Bytes) {
		return
	}
	written := string(rng.SliceBytes(f.Bytes))
	if !likeText.MatchString(written) {
		return
	}
	v, diags := expr.Value(nil)
	if diags.HasErrors() || v.Type() != cty.Number || !v.IsKnown() || v.IsNull() {
		return
	}
	if s, err := convert.Convert(v, cty.String); err == nil && s.AsString() != written {
		ev.warnOnce(rng, "A number, not a text",
			fmt.Sprintf("Without quotes this is the number %s. Write it in quotes if it is meant as it stands: %q.",
				s.AsString(), strings.ReplaceAll(written, " ", "")))
	}
}
