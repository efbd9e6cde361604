package lang

import (
	"fmt"
	"maps"
	"math/big"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// scope identifies the block element and the enclosing dynamic blocks for which an attribute is evaluated.
type scope struct {
	block     *block
	perKey    bool
	key       int
	keyVars   map[string]cty.Value // count or each; shared by all attributes of the element
	iterators map[string]cty.Value // iterator values by name
	label     *string              // the label of the block that a dynamic block generates
}

// forKey returns the scope of element i of the block.
func (s scope) forKey(i int) scope {
	s.perKey, s.key = true, i
	switch b := s.block; b.repeat {
	case byCount:
		s.keyVars = map[string]cty.Value{"count": cty.ObjectVal(map[string]cty.Value{"index": number(i)})}
	case byKey:
		each := map[string]cty.Value{"key": str(b.keys[i]), "value": b.values[i]}
		s.keyVars = map[string]cty.Value{"each": cty.ObjectVal(each)}
	}
	return s
}

// bind adds count, each and iterators to ctx.
func (s scope) bind(ctx *hcl.EvalContext) *hcl.EvalContext {
	if s.keyVars == nil && s.iterators == nil {
		return ctx
	}
	child := ctx.NewChild()
	child.Variables = s.keyVars
	if s.iterators != nil {
		child.Variables = make(map[string]cty.Value, 1+len(s.iterators))
		maps.Copy(child.Variables, s.keyVars)
		maps.Copy(child.Variables, s.iterators)
	}
	return child
}

// expand resolves the block's references and evaluates its count or for_each, once. It reports whether that succeeded.
func (ev *evaluator) expand(b *block) bool {
	if !b.expanded && !b.failed {
		if b.original == nil || !b.original.expanded {
			ev.requireContent(b.content, b.kind.schema(), b)
		}
		b.expanded = ev.repeatBlock(b) && ev.admitElements(b)
		b.failed = !b.expanded
	}
	return b.expanded
}

// expandInstances expands all instance blocks. If they have too many elements together, none is evaluated.
func (ev *evaluator) expandInstances() {
	blocks, total := ev.kinds["instance"].list, 0
	for _, b := range blocks {
		if ev.expand(b) {
			total += b.size()
		}
		if total > ev.lim.Elements {
			ev.errorOnce(b.def, "Limit exceeded", fmt.Sprintf(
				"A folder is limited to %d instances, and with this block it has %d.", ev.lim.Elements, total))
			for _, b := range blocks {
				b.expanded, b.failed = false, true
			}
			return
		}
	}
}

func (ev *evaluator) repeatBlock(b *block) bool {
	s := b.kind.schema()
	b.repeat = b.repetition()
	count, each := b.content.attr(s, "count"), b.content.attr(s, "for_each")
	switch {
	case count != nil && each != nil:
		ev.errorf(each.rng, "Both count and for_each",
			"A block is repeated by count or by for_each, not by both. count is at %s.", fileLine(count.rng))
		return false
	case count != nil:
		return ev.expandCount(b, count)
	case each != nil:
		return ev.expandEach(b, each)
	}
	return true
}

func (ev *evaluator) expandCount(b *block, item *attrItem) bool {
	if item.broken {
		return false
	}
	a := arg{ev: ev, item: item, expr: item.expr, rng: item.rng, name: "count", refs: item.refs}
	n, ok := a.integer(0, int64(ev.lim.Elements))
	if a.null {
		a.fail("Invalid count", "count can't be null.")
		return false
	}
	b.count = int(n)
	return ok
}

func (ev *evaluator) expandEach(b *block, item *attrItem) bool {
	if item.broken {
		return false
	}
	a := arg{ev: ev, item: item, expr: item.expr, rng: item.rng, name: "for_each", refs: item.refs}
	v, ok := a.plainValue()
	if !ok {
		return false
	}
	if a.null {
		a.fail("Invalid for_each", "for_each can't be null.")
		return false
	}
	t := v.Type()
	// The element type of toset([]) is unknown.
	set := t.IsSetType() && (t.ElementType() == cty.String || v.LengthInt() == 0)
	if !set && !t.IsMapType() && !t.IsObjectType() {
		hint := ""
		switch {
		case t.IsSetType() && t.ElementType().IsPrimitiveType():
			hint = " Make strings of them: toset([for x in ... : tostring(x)])."
		case t.IsTupleType() || t.IsListType() || t.IsSetType():
			hint = " Write toset(...) around a list of strings, or { for x in ... : x.name => x }."
		}
		a.fail("Invalid for_each", "for_each wants a map, an object or a set of strings, this is %s.%s",
			describeValue(v), hint)
		return false
	}
	if n := v.LengthInt(); n > ev.lim.Elements {
		a.fail("Too many elements", "for_each is limited to %d elements, this has %d.", ev.lim.Elements, n)
		return false
	}
	for it := v.ElementIterator(); it.Next(); {
		k, e := it.Element()
		if set {
			if e.IsNull() {
				a.fail("Invalid for_each", "A set for for_each can't contain null.")
				return false
			}
			k = e
		}
		b.keys = append(b.keys, k.AsString())
		b.values = append(b.values, e)
	}
	if !slices.IsSorted(b.keys) { // cty iterates in key order
		a.fail("Invalid for_each", "The keys aren't in order.")
		return false
	}
	return true
}

// repetition returns how the block is repeated, judging by its attributes alone.
func (b *block) repetition() repeatMode {
	s := b.kind.schema()
	switch {
	case b.content.attr(s, "count") != nil:
		return byCount
	case b.content.attr(s, "for_each") != nil:
		return byKey
	}
	return once
}

// expandNested calls add once for a static block, and once per element for a dynamic block.
func (ev *evaluator) expandNested(it *blockItem, sc scope, add func(scope)) {
	if it.dynamic == nil {
		add(sc)
		return
	}
	item := &it.dynamic.forEach
	if item.broken {
		return
	}
	a := arg{ev: ev, scope: sc, item: item, expr: item.expr, rng: item.rng, name: "for_each", refs: item.refs}
	v, ok := a.plainValue()
	if !ok {
		return
	}
	if a.null || !v.CanIterateElements() {
		a.fail("Invalid for_each", "for_each of a dynamic block wants a list, set or map, this is %s.",
			describeValue(v))
		return
	}
	for e := v.ElementIterator(); e.Next(); {
		key, val := e.Element()
		if v.Type().IsSetType() {
			key = val
		}
		inner := sc
		inner.iterators = map[string]cty.Value{}
		maps.Copy(inner.iterators, sc.iterators)
		inner.iterators[it.dynamic.iterator] = cty.ObjectVal(map[string]cty.Value{"key": key, "value": val})
		if it.labelExpr != nil && !ev.dynamicLabel(it, &inner) {
			return
		}
		add(inner)
		if ev.spendStep() != nil {
			return
		}
	}
}

func (ev *evaluator) dynamicLabel(it *blockItem, sc *scope) bool {
	item := it.labelExpr
	if item.broken {
		return false
	}
	a := arg{ev: ev, scope: *sc, item: item, expr: item.expr, rng: item.rng, name: "labels", refs: item.refs}
	v, ok := a.plainValue()
	if !ok {
		return false
	}
	list, err := convert.Convert(v, cty.List(cty.String))
	if err != nil || list.IsNull() || list.LengthInt() != 1 || list.AsValueSlice()[0].IsNull() {
		a.fail("Invalid labels", "labels wants a list of one string.")
		return false
	}
	label := list.AsValueSlice()[0].AsString()
	sc.label = &label
	return true
}

// spendStep spends one step of the folder's budget.
func (ev *evaluator) spendStep() error {
	ev.budget--
	if ev.budget < 0 {
		return fmt.Errorf("the for expressions and ranges of a folder are limited to %d steps in all",
			ev.lim.Iterations)
	}
	if ev.budget%1024 == 0 {
		return ev.ctx.Err()
	}
	return nil
}

// describeValue describes a value for a message: its type, and its content if that is short and not sensitive.
func describeValue(v cty.Value) string {
	v, marks := v.Unmark()
	t := v.Type()
	switch {
	case len(marks) > 0:
		return "a sensitive " + t.FriendlyName()
	case v.IsNull():
		return "null"
	case !v.IsKnown():
		return "unknown"
	case t == cty.String:
		if s := v.AsString(); len(s) < 60 {
			return fmt.Sprintf("the string %q", s)
		}
		return "a string"
	case t == cty.Number:
		return "the number " + numberText(v.AsBigFloat())
	case t == cty.Bool:
		return fmt.Sprintf("%t", v.True())
	}
	if name, ok := describeReference(v); ok {
		return "the " + name
	}
	switch {
	case t.IsTupleType():
		return fmt.Sprintf("a list of %d", t.Length())
	case t.IsObjectType():
		return "an object"
	}
	return withArticle(t.FriendlyName())
}

func numberText(f *big.Float) string { return f.Text('g', 12) }
