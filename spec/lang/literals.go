package lang

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
)

// checkLiterals reports number literals under node that were almost certainly not meant as numbers. src is the source
// of node.
func (ev *evaluator) checkLiterals(node hclsyntax.Node, src []byte) {
	if !mayHaveSuspectNumbers(src) {
		return
	}
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		switch e := n.(type) {
		case *hclsyntax.TemplateExpr:
			ev.checkShellArguments(e)
		case *hclsyntax.LiteralValueExpr:
			if hasTooManyDigits(e.Val) {
				ev.errorf(e.SrcRange, "Number too large", "This is a number with more than a thousand digits, "+
					"because of the e in it. Write it in quotes if it is a text, such as a commit.")
				e.Val = cty.UnknownVal(cty.Number) // Formatting the number would take minutes.
			}
		}
		return nil
	})
}

// mayHaveSuspectNumbers is a cheap prefilter for checkLiterals, without false negatives. It searches for "${" followed
// by a digit, and for an exponent of three digits.
func mayHaveSuspectNumbers(src []byte) bool {
	digit := func(i int) bool { return i >= 0 && i < len(src) && src[i] >= '0' && src[i] <= '9' }
	for i, c := range src {
		switch {
		case c == '{' && i > 0 && src[i-1] == '$':
			for i++; i < len(src) && (src[i] == '~' || src[i] == ' '); i++ {
			}
			if digit(i) {
				return true
			}
		case (c == 'e' || c == 'E') && (digit(i-1) || i > 0 && src[i-1] == '.'):
			if i+1 < len(src) && (src[i+1] == '+' || src[i+1] == '-') {
				i++
			}
			if digit(i+1) && digit(i+2) && digit(i+3) {
				return true
			}
		}
	}
	return false
}

// maxExponent is the binary exponent of a number with about a thousand decimal digits.
const maxExponent = 3400

// hasTooManyDigits reports whether a number takes more than a thousand digits to write out.
func hasTooManyDigits(v cty.Value) bool {
	if v.Type() != cty.Number || !v.IsKnown() || v.IsNull() {
		return false
	}
	exponent := v.AsBigFloat().MantExp(nil)
	return exponent > maxExponent || exponent < -maxExponent
}

// checkShellArguments reports ${1} in a string, which a shell reads as an argument but HCL as the number 1. It is an
// error in a multi-line string, which is probably a script, and a warning otherwise.
func (ev *evaluator) checkShellArguments(t *hclsyntax.TemplateExpr) {
	number := findInterpolatedNumber(t)
	if number == nil {
		return
	}
	n := numberText(number.Val.AsBigFloat())
	detail := fmt.Sprintf("${%s} is the number %s here. If the guest's shell or another program is to read it, "+
		"write $${%s}, here and in similar places.", n, n, n)
	severity := hcl.DiagWarning
	if t.SrcRange.End.Line > t.SrcRange.Start.Line {
		severity = hcl.DiagError
	}
	rng := number.SrcRange
	ev.add(&hcl.Diagnostic{Severity: severity, Summary: "A number in a text", Detail: detail, Subject: &rng})
}

// findInterpolatedNumber returns the first number literal that a template interpolates directly, or nil.
func findInterpolatedNumber(expr hclsyntax.Expression) *hclsyntax.LiteralValueExpr {
	t, ok := expr.(*hclsyntax.TemplateExpr)
	if !ok {
		return nil
	}
	for _, part := range t.Parts {
		if l, ok := part.(*hclsyntax.LiteralValueExpr); ok && l.Val.Type() == cty.Number && l.Val.IsKnown() {
			return l
		}
	}
	return nil
}

// jsonShellArgumentPattern matches an interpolation such as ${1} that isn't the whole string.
var jsonShellArgumentPattern = lazy.Regexp(`(?:^|[^"$])\$\{ *(\d+) *\}|(?:^|[^$])\$\{ *(\d+) *\}[^"]`)

// checkJSONShellArguments is checkShellArguments for the JSON syntax, whose strings aren't parsed until they are
// evaluated.
func (ev *evaluator) checkJSONShellArguments(name string, src []byte) {
	at := jsonShellArgumentPattern().FindIndex(src)
	if at == nil {
		return
	}
	from := at[0] + strings.Index(string(src[at[0]:]), "${")
	rng := hcl.Range{Filename: name, Start: positionOf(src, from), End: positionOf(src, from+2)}
	severity := hcl.DiagWarning
	if line, _, _ := bytes.Cut(src[from:], []byte("\n")); bytes.Contains(line, []byte(`\n`)) { // a multi-line string
		severity = hcl.DiagError
	}
	ev.add(&hcl.Diagnostic{
		Severity: severity, Summary: "A number in a text", Subject: &rng, Detail: "${ with a number is that number. " +
			"If the guest's shell or another program is to read it, write $${, " +
			"here and in similar places.",
	})
}
