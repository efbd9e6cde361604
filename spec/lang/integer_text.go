package lang

import (
	"math"
	"math/big"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// To convert a number to a string, cty searches for the shortest decimal that identifies a float of up to 512 bits.
// That takes tens of microseconds, which adds up when every element of a block evaluates "rack${count.index % 50}".

// integerToString converts a small, non-negative integer to the string that cty would produce. Any other value is
// returned unchanged.
func integerToString(v cty.Value) cty.Value {
	if v.Type() != cty.Number || v.IsMarked() || !v.IsKnown() || v.IsNull() {
		return v
	}
	f := v.AsBigFloat()
	n, accuracy := f.Int64()
	// The shortest decimal can differ from n unless the precision covers all of its bits.
	if accuracy != big.Exact || f.Signbit() || n > math.MaxUint32 || f.Prec() < 32 {
		return v
	}
	return cty.StringVal(strconv.FormatInt(n, 10))
}

// integerPart wraps an interpolated part of a template and applies integerToString to its value.
type integerPart struct{ hclsyntax.ParenthesesExpr }

func (p *integerPart) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := p.Expression.Value(ctx)
	return integerToString(v), diags
}

// wrapIntegerParts puts integerPart into the templates of c that are evaluated once per element.
func (c *content) wrapIntegerParts() {
	for _, item := range c.attrs {
		if node, native := item.expr.(hclsyntax.Node); native && item.perKey {
			_ = hclsyntax.VisitAll(node, wrapTemplateParts)
		}
	}
	for _, nested := range c.blocks {
		nested.content.wrapIntegerParts()
	}
}

func wrapTemplateParts(node hclsyntax.Node) hcl.Diagnostics {
	template, ok := node.(*hclsyntax.TemplateExpr)
	if !ok {
		return nil
	}
	for i, part := range template.Parts {
		switch part.(type) {
		case *hclsyntax.LiteralValueExpr, *integerPart:
		default:
			template.Parts[i] = &integerPart{hclsyntax.ParenthesesExpr{Expression: part, SrcRange: part.Range()}}
		}
	}
	return nil
}
