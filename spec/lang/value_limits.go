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
	"gopkg.in/yaml.v3"
)

// A value weighs one for each of its characters, and these for each element of a list, set or map, and each attribute
// of an object: about the memory and time that they take.
const (
	elementWeight   = 64
	attributeWeight = 8
)

// errTooLarge says that a value would grow out of all proportion.
var errTooLarge = errors.New("the result would be too large")

// weigh returns what is left of a limit after a value, and stops looking once nothing is.
func weigh(v cty.Value, left int) int {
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
			left = weigh(e, left-each)
		}
	}
	return left - 1
}

// tooLarge is the message of a value beyond the limit.
func (ev *evaluator) tooLarge() error {
	return fmt.Errorf("%w: a value is limited to %d characters, where an element of a list or map counts as %d",
		errTooLarge, ev.lim.Value, elementWeight)
}

// growing are the functions whose result can be many times as large as what they are given, or as one of their
// arguments, and what it weighs at the most. They are asked before they run: a result that doesn't fit into memory ends
// the process.
func (ev *evaluator) growing() map[string]func(args []cty.Value) int {
	all := func(args []cty.Value) int {
		left := ev.lim.Value
		for _, a := range args {
			left = weigh(a, left)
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
				return 0 // the function says so
			}
			most := ev.lim.Value/elementWeight + 1
			return elementWeight * len(pattern.FindAllStringIndex(stringOf(args[1]), most))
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
		"yamldecode": func(args []cty.Value) int { return aliased(stringOf(args[0]), ev.lim.Value) },
	}
}

// formatWeight is the most that a format can come to when each of its directives takes the longest argument, for each
// element of a list.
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
		return 0 // widths are limited by themselves
	}
	return times * (len(stringOf(args[0])) + longest*strings.Count(stringOf(args[0]), "%"))
}

// limitGrowth puts the checks of growing in front of the functions.
func (ev *evaluator) limitGrowth(fs map[string]function.Function) {
	for name, weight := range ev.growing() {
		fs[name] = guard(fs[name], func(args []cty.Value) error {
			plain := make([]cty.Value, len(args))
			for i := range args {
				plain[i], _ = args[i].Unmark()
			}
			if weight(plain) > ev.lim.Value {
				return ev.tooLarge()
			}
			return nil
		})
	}
}

// countOf is how many elements a value has, 0 for what has none or isn't known.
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

// aliased is what a YAML document weighs with its aliases written out: a thousand bytes can stand for more than a
// machine holds. A document without any is what it is, and one that doesn't parse is refused by who decodes it.
func aliased(text string, limit int) int {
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
		known[n] = limit // one that holds itself has no end
		w := len(n.Value) + elementWeight
		for _, inner := range n.Content {
			w = min(w+weight(inner), limit+1)
		}
		known[n] = w
		return w
	}
	return weight(&doc)
}

// portion is a part of a template in which large values stand. What all of them make within one evaluation is limited.
type portion struct {
	hclsyntax.Expression
	ev *evaluator
}

func (p *portion) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := p.Expression.Value(ctx)
	plain, _ := v.Unmark()
	if p.ev.made += len(stringOf(plain)); p.ev.made > 2*p.ev.lim.Value {
		panic(stopped{errTooLarge})
	}
	return v, diags
}

// largeText is from which length on a value makes templates be measured: below it none of them can fill the memory.
const largeText = 64 << 10

// portions measures the templates in an expression, once.
func (ev *evaluator) portions(expr hcl.Expression) {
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
					t.Parts[i] = &portion{
						ev: ev, Expression: &hclsyntax.ParenthesesExpr{Expression: part, SrcRange: part.Range()},
					}
				}
			}
		}
		return nil
	})
}
