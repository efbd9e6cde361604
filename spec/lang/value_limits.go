package lang

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"go.yaml.in/yaml/v4"
)

// The weight of a value approximates the memory and time that it costs. A character weighs 1; these are the weights of
// a collection element and of an object attribute.
const (
	elementWeight   = 64
	attributeWeight = 8
)

// errTooLarge means that a value would exceed Limits.Value.
var errTooLarge = errors.New("the result would be too large")

// subtractWeight subtracts the weight of v from left. It stops early once the result is negative.
func subtractWeight(v cty.Value, left int) int {
	v, _ = v.Unmark()
	if left < 0 || !v.IsKnown() || v.IsNull() {
		return left - 1
	}
	switch {
	case v.Type() == cty.String:
		return left - 1 - len(v.AsString())
	case v.CanIterateElements():
		each := elementWeight
		if v.Type().IsObjectType() {
			each = attributeWeight
		}
		for it := v.ElementIterator(); it.Next() && left >= 0; {
			_, e := it.Element()
			left = subtractWeight(e, left-each)
		}
	}
	return left - 1
}

// tooLargeError returns errTooLarge with an explanation of the limit.
func (ev *evaluator) tooLargeError() error {
	return fmt.Errorf("%w: a value is limited to %d characters, where an element of a list or map counts as %d",
		errTooLarge, ev.lim.Value, elementWeight)
}

// weightEstimators returns an estimator of the result's weight for each function whose result can be much larger than
// an argument. The estimate is checked before the call, because running out of memory would end the process.
func (ev *evaluator) weightEstimators() map[string]func(args []cty.Value) int {
	all := func(args []cty.Value) int {
		left := ev.lim.Value
		for _, a := range args {
			left = subtractWeight(a, left)
		}
		return ev.lim.Value - left
	}
	elements := func(args []cty.Value) int {
		n := 0
		for _, a := range args {
			n += countOf(a)
		}
		return n * elementWeight
	}
	return map[string]func([]cty.Value) int{
		"merge": elements, "setunion": elements, "zipmap": elements,
		"flatten": all, "jsonencode": all, "yamlencode": all,
		"join": func(args []cty.Value) int {
			n := all(args)
			for _, list := range args[min(1, len(args)):] {
				n += countOf(list) * len(stringOf(args[0]))
			}
			return n
		},
		"split": func(args []cty.Value) int {
			return elementWeight * strings.Count(stringOf(args[1]), stringOf(args[0]))
		},
		"regexall": func(args []cty.Value) int {
			pattern, err := regexp.Compile(stringOf(args[0]))
			if err != nil {
				return 0 // The function itself reports the error.
			}
			limit := ev.lim.Value/elementWeight + 1
			return elementWeight * len(pattern.FindAllStringIndex(stringOf(args[1]), limit))
		},
		"indent": func(args []cty.Value) int {
			n := 0
			if args[0].IsKnown() && !args[0].IsNull() && args[0].Type() == cty.Number {
				n64, _ := args[0].AsBigFloat().Int64()
				n = int(min(n64, int64(ev.lim.Value)+1))
			}
			return n * (1 + strings.Count(stringOf(args[1]), "\n"))
		},
		"format": formatWeight, "formatlist": formatWeight,
		"yamldecode": func(args []cty.Value) int { return expandedYAMLWeight(stringOf(args[0]), ev.lim.Value) },
	}
}

// formatWeight estimates the result of format or formatlist, assuming that every verb takes the longest argument, once
// per list element.
func formatWeight(args []cty.Value) int {
	if len(args) == 0 {
		return 0
	}
	longest, times := 0, 1
	for _, a := range args[1:] {
		longest = max(longest, len(stringOf(a)))
		times = max(times, countOf(a))
	}
	if longest < 1<<16 && times < 1<<10 {
		return 0 // limitFormat bounds the widths.
	}
	return times * (len(stringOf(args[0])) + longest*strings.Count(stringOf(args[0]), "%"))
}

// limitGrowth wraps the functions that have a weight estimator with a check against Limits.Value.
func (ev *evaluator) limitGrowth(fs map[string]function.Function) {
	for name, weight := range ev.weightEstimators() {
		fs[name] = withArgCheck(fs[name], func(args []cty.Value) error {
			plain := make([]cty.Value, len(args))
			for i := range args {
				plain[i], _ = args[i].Unmark()
			}
			if weight(plain) > ev.lim.Value {
				return ev.tooLargeError()
			}
			return nil
		})
	}
}

// countOf returns the number of elements in v, or 0 if v is not a known collection.
func countOf(v cty.Value) int {
	if !v.IsKnown() || v.IsNull() || !v.CanIterateElements() {
		return 0
	}
	return v.LengthInt()
}

// stringOf is the text of a string, "" for anything else.
func stringOf(v cty.Value) string {
	if !v.IsKnown() || v.IsNull() || v.Type() != cty.String {
		return ""
	}
	return v.AsString()
}

// expandedYAMLWeight returns the weight of a YAML document with its aliases expanded; a kilobyte can expand to more
// than fits in memory. It returns 0 for a document without aliases, which can't grow, and for an invalid one, which the
// decoder refuses.
func expandedYAMLWeight(text string, limit int) int {
	if !strings.Contains(text, "*") || !strings.Contains(text, "&") {
		return 0
	}
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return 0
	}
	known := map[*yaml.Node]int{}
	var weight func(n *yaml.Node) int
	weight = func(n *yaml.Node) int {
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}
		if w, ok := known[n]; ok {
			return w
		}
		known[n] = limit // A node that contains itself is infinite.
		w := len(n.Value) + elementWeight
		for _, inner := range n.Content {
			w = min(w+weight(inner), limit+1)
		}
		known[n] = w
		return w
	}
	return weight(&doc)
}

// measuredPart wraps an interpolated part of a template and counts its output. The total output of one evaluation is
// limited.
type measuredPart struct {
	hclsyntax.Expression
	ev *evaluator
}

func (p *measuredPart) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := p.Expression.Value(ctx)
	plain, _ := v.Unmark()
	p.ev.templateBytes += len(stringOf(plain))
	if p.ev.templateBytes > 2*p.ev.lim.Value {
		panic(evalAbort{errTooLarge})
	}
	return v, diags
}

// largeValueWeight is the weight of a value above which templates are measured. Smaller values can't make a template
// exhaust memory.
const largeValueWeight = 64 << 10

// measureTemplates wraps each interpolation in expr in a measuredPart, once.
func (ev *evaluator) measureTemplates(expr hcl.Expression) {
	node, ok := expr.(hclsyntax.Node)
	if !ok || ev.measured[expr] {
		return
	}
	if ev.measured == nil {
		ev.measured = map[hcl.Expression]bool{}
	}
	ev.measured[expr] = true
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		if t, ok := n.(*hclsyntax.TemplateExpr); ok && len(t.Parts) > 1 {
			for i, part := range t.Parts {
				if _, literal := part.(*hclsyntax.LiteralValueExpr); !literal {
					t.Parts[i] = &measuredPart{
						ev: ev, Expression: &hclsyntax.ParenthesesExpr{Expression: part, SrcRange: part.Range()},
					}
				}
			}
		}
		return nil
	})
}
