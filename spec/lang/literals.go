package lang

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// checkLiterals finds numbers under node, whose source is src, that are surely meant as something else.
func (ev *evaluator) checkLiterals(node hclsyntax.Node, src []byte) {
	if !mayHaveSuch(src) {
		return
	}
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		switch e := n.(type) {
		case *hclsyntax.TemplateExpr:
			ev.shellArguments(e)
		case *hclsyntax.LiteralValueExpr:
			if tooLong(e.Val) {
				ev.errorf(e.SrcRange, "Number too large", "This is a number with more than a thousand digits, "+
					"because of the e in it. Write it in quotes if it is a text, such as a commit.")
				e.Val = cty.UnknownVal(cty.Number) // to write it out takes minutes
			}
		}
		return nil
	})
}

// mayHaveSuch is a cheap test that is never wrong when it says no: ${ with a digit behind it, or an exponent of three
// digits.
func mayHaveSuch(src []byte) bool {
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

// longestExponent is about a thousand digits, in bits.
const longestExponent = 3400

// tooLong reports whether a number takes more than a thousand digits to write out.
func tooLong(v cty.Value) bool {
	if v.Type() != cty.Number || !v.IsKnown() || v.IsNull() {
		return false
	}
	exponent := v.AsBigFloat().MantExp(nil)
	return exponent > longestExponent || exponent < -longestExponent
}

// shellArguments finds ${1} in a text: a shell's argument, that would be the number 1. In a text of several lines,
// which scripts are, it is an error; elsewhere it may be meant.
func (ev *evaluator) shellArguments(t *hclsyntax.TemplateExpr) {
	number := numberIn(t)
	if number == nil {
		return
	}
	n := numberText(number.Val.AsBigFloat())
	detail := fmt.Sprintf("${%s} is the number %s here. If the guest's shell or another program is to read it, "+
		"write $${%s}, here and wherever the text has the like.", n, n, n)
	severity := hcl.DiagWarning
	if t.SrcRange.End.Line > t.SrcRange.Start.Line {
		severity = hcl.DiagError
	}
	rng := number.SrcRange
	ev.add(&hcl.Diagnostic{Severity: severity, Summary: "A number in a text", Detail: detail, Subject: &rng})
}

// numberIn returns the first number that stands alone between ${ and } in a text; nil when there is none.
func numberIn(expr hclsyntax.Expression) *hclsyntax.LiteralValueExpr {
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

// argumentInJSON is ${1} with something beside it in its string.
var argumentInJSON = regexp.MustCompile(`(?:^|[^"$])\$\{ *(\d+) *\}|(?:^|[^$])\$\{ *(\d+) *\}[^"]`)

// checkJSON is shellArguments for the JSON syntax, where texts are parsed when they are evaluated.
func (ev *evaluator) checkJSON(name string, src []byte) {
	at := argumentInJSON.FindIndex(src)
	if at == nil {
		return
	}
	from := at[0] + strings.Index(string(src[at[0]:]), "${")
	rng := hcl.Range{Filename: name, Start: positionOf(src, from), End: positionOf(src, from+2)}
	severity := hcl.DiagWarning
	if line, _, _ := bytes.Cut(src[from:], []byte("\n")); bytes.Contains(line, []byte(`\n`)) { // of several lines
		severity = hcl.DiagError
	}
	ev.add(&hcl.Diagnostic{
		Severity: severity, Summary: "A number in a text", Subject: &rng, Detail: "${ with a number is that number. " +
			"If the guest's shell or another program is to read it, write $${, " +
			"here and wherever the text has the like.",
	})
}
