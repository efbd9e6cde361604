package lang

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// valueRoots lists the root names of references that aren't kinds of blocks.
var valueRoots = []string{"var", "local", "count", "each"}

// plannedRoots lists the root names that are reserved for features this version doesn't have.
var plannedRoots = map[string]string{"data": "data blocks"}

// stepName returns step i of a traversal when it is a name: an attribute or a string index.
func stepName(t hcl.Traversal, i int) (string, bool) {
	if i >= len(t) {
		return "", false
	}
	switch s := t[i].(type) {
	case hcl.TraverseAttr:
		return s.Name, true
	case hcl.TraverseIndex:
		if s.Key.Type() == cty.String && s.Key.IsKnown() && !s.Key.IsNull() {
			return s.Key.AsString(), true
		}
	}
	return "", false
}

// requireContent evaluates everything that the attributes of c and its nested blocks refer to, and marks attributes
// with invalid references as broken.
func (ev *evaluator) requireContent(c *content, s *schema, b *block) { ev.requireNested(c, s, b, nil) }

func (ev *evaluator) requireNested(c *content, s *schema, b *block, iterators []string) {
	defer func(was *fieldInfo) { ev.currentField = was }(ev.currentField)
	for i := range c.attrs {
		item := &c.attrs[i]
		ev.currentField = &s.fields[item.field]
		item.broken = !ev.require(item.refs, b, iterators)
	}
	ev.currentField = nil
	for i := range c.blocks {
		it := &c.blocks[i]
		inner := iterators
		if it.dynamic != nil {
			it.dynamic.forEach.broken = !ev.require(it.dynamic.forEach.refs, b, iterators)
			inner = append(slices.Clone(iterators), it.dynamic.iterator)
			if it.labelExpr != nil {
				it.labelExpr.broken = !ev.require(it.labelExpr.refs, b, inner)
			}
		}
		ev.requireNested(it.content, s.blocks[it.nested].schema, b, inner)
	}
}

// require evaluates the targets of refs and returns false if one doesn't exist. A target that exists but failed
// evaluates to unknown instead, so that its error is reported only once.
func (ev *evaluator) require(refs []hcl.Traversal, b *block, iterators []string) bool {
	ok := true
	for _, t := range refs {
		ok = ev.requireOne(t, b, iterators) && ok
	}
	return ok
}

func (ev *evaluator) requireOne(t hcl.Traversal, b *block, iterators []string) bool {
	root := t.RootName()
	if slices.Contains(iterators, root) {
		return true
	}
	_, isBlock := ev.kinds[root]
	if (isBlock || root == spec.ModuleKind || slices.Contains(valueRoots, root)) && ev.refuseShellVariable(t) {
		return false
	}
	if ev.refuseBlockForFact(t) {
		return false
	}
	switch root {
	case "var":
		return ev.requireVariable(t)
	case "local":
		return ev.requireLocal(t)
	case "count", "each":
		return ev.requireRepeat(t, b)
	case spec.ModuleKind:
		return ev.requireModule(t, false)
	case "path":
		if name, _ := stepName(t, 1); name == "module" || name == "root" {
			return true
		}
	case expr.PlanName:
		if len(t) > 1 {
			ev.refError(t, "Not known here", "plan can be read in check blocks only.")
			return false
		}
	case "instance":
		ev.refError(t, "Not known here", "What the planner decides about instances can be read in output and "+
			"check blocks only. same_host, different_host, depends_on and moved take addresses of instances.")
		return false
	case expr.RequestName, expr.CandidateName:
		ev.refError(t, "Not known here", "%s can be read only in the condition and error_message of a filter block, "+
			"and in the value of a weigher block.", root)
		return false
	}
	if k, ok := ev.kinds[root]; ok {
		return ev.requireBlock(t, k)
	}
	if planned, ok := plannedRoots[root]; ok {
		ev.refError(t, "Not supported yet", "%s: this version of novaplan doesn't have them.", planned)
		return false
	}
	ev.reportUnknownRoot(t)
	return false
}

func (ev *evaluator) refError(t hcl.Traversal, summary, format string, args ...any) {
	r := t.SourceRange()
	ev.errorOnce(r, summary, fmt.Sprintf(format, args...))
}

func (ev *evaluator) reportUnknownRoot(t hcl.Traversal) {
	ev.refError(t, "Unknown reference", "Nothing is called %s here.%s", t.RootName(), ev.unknownNameHint(t))
}

func (ev *evaluator) requireVariable(t hcl.Traversal) bool {
	name, ok := stepName(t, 1)
	if !ok { // The reference is to var as a whole.
		for _, name := range sortedKeys(ev.variables) {
			ev.evalArgument(ev.variables[name])
		}
		return true
	}
	if ev.variables[name] == nil {
		ev.reportMissing(t.SourceRange(), "Unknown variable",
			fmt.Sprintf("There is no variable %q.%s", name, didYouMeanIn("var.", name, sortedKeys(ev.variables))))
		return false
	}
	ev.evalArgument(ev.variables[name])
	return true
}

func didYouMeanIn(prefix, name string, candidates []string) string {
	hint := didYouMean(name, candidates)
	if hint == "" {
		return ""
	}
	const lead = " Did you mean "
	return lead + prefix + hint[len(lead):]
}

func (ev *evaluator) requireLocal(t hcl.Traversal) bool {
	name, ok := stepName(t, 1)
	if !ok {
		for _, l := range ev.localList {
			ev.evalLocal(l)
		}
		return true
	}
	l := ev.locals[name]
	if l == nil {
		ev.reportMissing(t.SourceRange(), "Unknown local value",
			fmt.Sprintf("There is no local value %q.%s", name, didYouMeanIn("local.", name, sortedKeys(ev.locals))))
		return false
	}
	ev.evalLocal(l)
	return true
}

func (ev *evaluator) requireRepeat(t hcl.Traversal, b *block) bool {
	root := t.RootName()
	field, _ := stepName(t, 1)
	want := map[string][]string{"count": {"index"}, "each": {"key", "value"}}[root]
	attribute := map[string]string{"count": "count", "each": "for_each"}[root]
	if b == nil || b.repetition() != map[string]repeatMode{"count": byCount, "each": byKey}[root] {
		ev.refError(t, "Unknown reference", "%s has a value only in a block with %s.", root, attribute)
		return false
	}
	if !slices.Contains(want, field) {
		ev.refError(t, "Unknown reference", "%s has only %s.", root, joinOr(prefixed(root+".", want)))
		return false
	}
	return true
}

func prefixed(prefix string, names []string) []string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = prefix + n
	}
	return out
}

func (ev *evaluator) requireBlock(t hcl.Traversal, k *kindBlocks) bool {
	if len(t) < 2 {
		for _, b := range k.list {
			ev.evalBlock(b)
		}
		return true
	}
	b, ok := ev.findBlock(t, k)
	if !ok {
		return false
	}
	if f := ev.currentField; f != nil && f.typ == remoteGroupsType && len(t) == 2 && b.isSingleGroup() {
		return true
	}
	ev.evalBlock(b)
	if b.failed || len(t) < 3 {
		return true
	}
	return true // The index is checked during evaluation, because a conditional or try may guard it.
}

// findBlock returns the block that t names.
func (ev *evaluator) findBlock(t hcl.Traversal, k *kindBlocks) (*block, bool) {
	label, ok := stepName(t, 1)
	if !ok {
		ev.refError(t, "Invalid reference", "A block is named %s.label or %s[\"label\"].", k.kind.name(), k.kind.name())
		return nil, false
	}
	b := k.byLabel[label]
	if b == nil {
		b = ev.findShared(k, label)
	}
	if b == nil {
		ev.reportUnknownBlock(t.SourceRange(), k, label)
		return nil, false
	}
	return b, true
}

func (ev *evaluator) reportUnknownBlock(rng hcl.Range, k *kindBlocks, label string) {
	name := k.kind.name()
	if ev.catalog.silent && slices.Contains(sharedKinds, name) {
		ev.errors++
		return
	}
	var hint string
	if len(k.list)+len(k.shared) < 5000 {
		var addresses []string
		for _, b := range k.visible() {
			addresses = append(addresses, b.title())
		}
		hint = didYouMean(string(spec.NewAddress(name, label)), addresses)
	}
	switch {
	case hint == "" && ev.call != nil && name != "instance":
		hint = " A module sees only its own blocks. To use another, declare a variable and pass the block as an argument."
	case hint == "" && ev.tenant != "" && slices.Contains(sharedKinds, name):
		hint = " The folder doesn't declare it, and no other stack shares it."
	case hint == "" && len(k.list)+len(ev.kinds["host"].list) == 0 && slices.Contains(sharedKinds, name):
		hint = fmt.Sprintf(" The folder has no %s block. To use a fleet's, name your stack: novaplan { stack = \"NAME\" }.",
			name)
	case hint == "" && name == "snapshot":
		hint = " To use one that a command has taken, write a block with its name and its instance."
	case hint == "" && len(k.list) == 0:
		hint = fmt.Sprintf(" The folder has no %s block.", name)
	}
	ev.reportMissing(rng, "Unknown "+name, fmt.Sprintf("There is no block %s %q.%s", name, label, hint))
}

// requireElement returns the index of the element of b that key names. It reports an error if there is none.
func (ev *evaluator) requireElement(b *block, key cty.Value, rng hcl.Range) (int, bool) {
	i, reason := b.findElement(key)
	if reason != "" {
		ev.errorOnce(rng, "Unknown "+b.kind.name(), reason)
	}
	return i, reason == ""
}

// findElement returns the index of the element that key names, or why there is none.
func (b *block) findElement(key cty.Value) (i int, reason string) {
	if b.isShared() && b.repeat != once {
		return b.findSharedElement(key)
	}
	switch b.repeat {
	case byCount:
		if key.Type() == cty.Number {
			if n, acc := key.AsBigFloat().Int64(); acc == big.Exact && n >= 0 && n < int64(b.count) {
				return int(n), ""
			}
		}
		if b.count == 0 {
			return 0, b.title() + " has count = 0, so that it has no elements."
		}
		return 0, fmt.Sprintf("%s has count = %d: its elements are [0] to [%d], there is no [%s].",
			b.title(), b.count, b.count-1, keyText(key))
	case byKey:
		hint := ""
		if key.Type() == cty.String {
			if i, ok := slices.BinarySearch(b.keys, key.AsString()); ok {
				return i, ""
			}
			hint = didYouMean(key.AsString(), b.keys)
		}
		return 0, fmt.Sprintf("%s has for_each, and no key %s.%s", b.title(), keyText(key), hint)
	}
	if key.Type() == cty.String && b.kind.objectType() != cty.NilType &&
		b.kind.objectType().HasAttribute(key.AsString()) {
		return 0, ""
	}
	return 0, fmt.Sprintf("%s has neither count nor for_each: write %s without an index.", b.title(), b.title())
}

// explainIndexErrors rewrites HCL's generic errors about collections and keys so that they name the block and its
// elements.
func (ev *evaluator) explainIndexErrors(expr hcl.Expression, diags hcl.Diagnostics) {
	for _, d := range diags {
		if d.Severity != hcl.DiagError || d.Subject == nil {
			continue
		}
		for _, t := range expr.Variables() {
			if len(t) < 3 || !t.SourceRange().Overlaps(*d.Subject) {
				continue
			}
			idx, isIndex := t[2].(hcl.TraverseIndex)
			label, named := stepName(t, 1)
			var b *block
			if call := ev.callOf(t); call != nil && call.repeat != once {
				b = call.block
			} else if k := ev.kinds[t.RootName()]; k != nil {
				b = k.find(label)
			}
			if !isIndex || !named || b == nil || b.failed {
				continue
			}
			if _, reason := b.findElement(idx.Key); reason != "" {
				r := t.SourceRange()
				d.Summary, d.Detail, d.Subject = "Unknown "+b.kind.name(), reason, &r
			}
		}
	}
}

func keyText(key cty.Value) string {
	switch {
	case key.IsNull() || !key.IsKnown():
		return "null"
	case key.Type() == cty.Number:
		return numberText(key.AsBigFloat())
	case key.Type() == cty.String:
		return strconv.Quote(key.AsString())
	}
	return "?"
}

// target is a resolved address: a whole block, or one of its elements.
type target struct {
	block   *block
	element int
	whole   bool // the block with all its elements
}

func (t target) address() spec.Address {
	if t.whole {
		return t.block.address
	}
	return t.block.elementAddress(t.element)
}

// resolveAddress reads expr as kind.label with an optional index. The block must be expanded but needn't be decoded.
func (ev *evaluator) resolveAddress(a *arg, expr hcl.Expression, kinds ...string) (target, bool) {
	t, key, ok := ev.splitAddress(a, expr)
	if !ok {
		return target{}, false
	}
	k := ev.kinds[t.RootName()]
	if k == nil || !slices.Contains(kinds, t.RootName()) {
		ev.errorOnce(expr.Range(), "Invalid address",
			fmt.Sprintf("%s wants the address of %s block.", a.name, withArticle(joinOr(kinds))))
		return target{}, false
	}
	b, ok := ev.findBlock(t, k)
	if !ok {
		return target{}, false
	}
	if !ev.expand(b) || b.state != running && b.failed && b.elements == nil {
		ev.errors++ // The referenced block has reported the error.
		return target{}, false
	}
	if key == cty.NilVal {
		return target{block: b, whole: b.repeat != once}, true
	}
	i, ok := ev.requireElement(b, key, expr.Range())
	return target{block: b, element: i}, ok
}

// addressKey evaluates the computed key of an address.
func (a *arg) addressKey(expr hcl.Expression) (cty.Value, bool) {
	inner := arg{ev: a.ev, scope: a.scope, expr: expr, rng: a.rng, name: a.name, refs: expr.Variables()}
	for _, t := range inner.refs {
		if t.RootName() == spec.ModuleKind && !a.ev.requireModule(t, false) {
			return cty.DynamicVal, false
		}
	}
	key, ok := inner.plainValue()
	if ok && inner.null {
		inner.fail("Invalid address", "The key of an address can't be null.")
	}
	return key, ok && !inner.null
}

// splitAddress returns the traversal kind.label and the key behind it, if any.
func (ev *evaluator) splitAddress(a *arg, expr hcl.Expression) (hcl.Traversal, cty.Value, bool) {
	bad := func() (hcl.Traversal, cty.Value, bool) {
		ev.errorOnce(expr.Range(), "Invalid address", fmt.Sprintf("%s wants an address such as instance.web, "+
			"instance.web[0] or instance.db[\"primary\"], written as it is, without quotes.", a.name))
		return nil, cty.NilVal, false
	}
	key := cty.NilVal
	if ix, ok := expr.(*hclsyntax.IndexExpr); ok { // instance.web[count.index]
		k, ok := a.addressKey(ix.Key)
		if !ok {
			return nil, cty.NilVal, false
		}
		key, expr = k, ix.Collection
	}
	t, diags := hcl.AbsTraversalForExpr(expr)
	if diags.HasErrors() || len(t) < 2 || len(t) > 3 {
		return bad()
	}
	if len(t) == 3 {
		idx, ok := t[2].(hcl.TraverseIndex)
		if !ok || key != cty.NilVal {
			return bad()
		}
		key = idx.Key
	}
	return t[:2], key, true
}
