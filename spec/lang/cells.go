package lang

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// convertCells is convert.Convert that also takes bools and numbers as spreadsheets write them: in capitals, or with
// spaces around them. Every cell of a CSV file is a string.
func convertCells(v cty.Value, typ cty.Type) (cty.Value, error) {
	converted, err := convert.Convert(v, typ)
	if err != nil {
		return convert.Convert(normalizeCells(v, typ), typ)
	}
	return converted, nil
}

// normalizeCells respells the strings in v where typ has a bool or a number.
func normalizeCells(marked cty.Value, typ cty.Type) cty.Value {
	v, marks := marked.Unmark()
	switch {
	case stringOf(v) != "" && typ == cty.Bool:
		v = cty.StringVal(strings.ToLower(strings.TrimSpace(v.AsString())))
	case stringOf(v) != "" && typ == cty.Number:
		v = cty.StringVal(strings.TrimSpace(v.AsString()))
	case countOf(v) == 0 || typ.IsPrimitiveType() || typ == cty.DynamicPseudoType:
	case hasNamedElements(v.Type()):
		attrs := v.AsValueMap()
		for name, attr := range attrs {
			attrs[name] = normalizeCells(attr, elementType(typ, cty.StringVal(name), 0))
		}
		v = cty.ObjectVal(attrs)
	default:
		elements := v.AsValueSlice()
		for i, element := range elements {
			elements[i] = normalizeCells(element, elementType(typ, cty.Zero, i))
		}
		if v = cty.TupleVal(elements); !typ.IsTupleType() {
			v = tupleToList(v)
		}
	}
	return v.WithMarks(marks)
}

// compareAdvice says how to make a bool of a string that is neither true nor false.
const compareAdvice = `compare a string other than true or false, as in lower(%s) == "yes"`

// boolHint advises on a string from elsewhere that the attribute doesn't take for a bool.
func (a *arg) boolHint() string {
	name := "VALUE"
	if ref, ok := a.expr.(*hclsyntax.ScopeTraversalExpr); ok {
		name = traversalText(ref.Traversal)
	}
	return fmt.Sprintf(" To get a bool, "+compareAdvice+".", name)
}

// isComputed reports whether the attribute's value comes from elsewhere, so that it can't be written without quotes.
func (a *arg) isComputed() bool {
	switch a.expr.(type) {
	case *hclsyntax.FunctionCallExpr, *hclsyntax.RelativeTraversalExpr, *hclsyntax.IndexExpr:
		return true
	}
	return len(a.refs) > 0
}

// withBoolHint extends HCL's diagnostic about a condition or an operand that is a string.
func (ev *evaluator) withBoolHint(d *hcl.Diagnostic) *hcl.Diagnostic {
	isAboutBool := d.Summary == "Incorrect condition type" || strings.Contains(d.Detail, "a bool is required")
	if !isAboutBool || d.Expression == nil || len(d.Expression.Variables()) == 0 {
		return d
	}
	if v, _ := ev.evaluate(d.Expression, d.EvalContext); v.Type() != cty.String {
		return d
	}
	with := *d
	with.Detail += fmt.Sprintf(" Convert TRUE and FALSE with tobool(VALUE), and "+compareAdvice+".", "VALUE")
	return &with
}
