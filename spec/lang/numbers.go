package lang

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/internal/lazy"
)

// HCL reads unquoted dates, versions and telephone numbers as numbers or arithmetic: 2026-12-24 is 1990, and 1.10 is
// 1.1. This file warns of them where a string is expected.

// passThroughFunctions lists the functions whose results contain their arguments unchanged.
var passThroughFunctions = map[string]bool{
	"merge": true, "tomap": true, "tolist": true, "toset": true, "concat": true, "coalesce": true, "try": true,
	"tostring": true,
}

// maxOriginDepth limits how far a value is traced back to its origin.
const maxOriginDepth = 20

// warnNumbers warns of numbers in expr whose spelling changes when its value is converted to typ.
func (ev *evaluator) warnNumbers(expr hcl.Expression, typ cty.Type, depth int) {
	if depth > maxOriginDepth {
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
			if passThroughFunctions[e.Name] {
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
		if origin := ev.findOrigin(e.Traversal); origin != nil {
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

// findOrigin returns the expression that defines a referenced local value or variable, or nil if that can't be
// determined.
func (ev *evaluator) findOrigin(t hcl.Traversal) hcl.Expression {
	name, _ := stepName(t, 1)
	var expr hcl.Expression
	if l := ev.locals[name]; t.RootName() == "local" && l != nil {
		expr = l.item.expr
	} else if v := ev.variables[name]; t.RootName() == "var" && v != nil && !v.sensitive {
		expr = v.valueExpr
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

// numberLikeTextPattern matches numbers, and runs of numbers such as dates that are unlikely to be arithmetic.
var numberLikeTextPattern = lazy.Regexp(`^[0-9][0-9eE.]*(?:[-/][0-9.]+)*$|^[0-9]+(?: [-/] [0-9]+){2,}$`)

func (ev *evaluator) warnNumber(expr hcl.Expression) {
	rng := expr.Range()
	f := ev.files[rng.Filename]
	if f == nil || !rng.CanSliceBytes(f.Bytes) {
		return
	}
	written := string(rng.SliceBytes(f.Bytes))
	if !numberLikeTextPattern().MatchString(written) {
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
