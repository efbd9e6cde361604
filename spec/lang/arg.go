package lang

import (
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/spec"
)

// arg is one attribute being read for one element of a block.
type arg struct {
	ev    *evaluator
	scope scope
	item  *attrItem
	expr  hcl.Expression
	rng   hcl.Range
	name  string
	refs  []hcl.Traversal

	ctx    *hcl.EvalContext
	null   bool // the value is null, which counts as omitted
	failed bool
	broken bool // it stands for a nested block, and an attribute of that has an invalid reference
}

// sensitiveMark is the cty mark of a value that must never be shown. Its text names the value's origin.
type sensitiveMark string

func (a *arg) context() *hcl.EvalContext {
	if a.ctx == nil {
		a.ctx = a.scope.bind(a.ev.context(a.refs))
	}
	return a.ctx
}

// fail reports a mistake in the attribute's value.
func (a *arg) fail(summary, format string, args ...any) {
	if a.failed {
		return
	}
	a.failed = true
	r := a.expr.Range()
	d := &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &r}
	if len(a.refs) > 0 {
		d.Expression, d.EvalContext = a.expr, a.context()
	}
	a.ev.add(d)
}

// invalid reports a value that the attribute doesn't accept.
func (a *arg) invalid(format string, args ...any) {
	a.fail("Invalid value for "+a.name, format, args...)
}

// evaluate returns the value as it is, marks included.
func (a *arg) evaluate() (cty.Value, bool) {
	switch e := a.expr.(type) {
	case *hclsyntax.LiteralValueExpr:
		return e.Val, true
	case *hclsyntax.TemplateExpr:
		if e.IsStringLiteral() {
			return e.Parts[0].(*hclsyntax.LiteralValueExpr).Val, true
		}
	}
	if a.ev.cancelled() {
		return cty.DynamicVal, false
	}
	budget := a.ev.budget
	v, diags := a.ev.evaluate(a.expr, a.context())
	for diags.HasErrors() && a.ev.widen(diags) {
		a.ctx, a.ev.budget = a.ev.borrow(a.context(), a.refs), budget
		v, diags = a.ev.evaluate(a.expr, a.ctx)
	}
	if diags.HasErrors() {
		a.failed = true
		a.report(diags)
		return cty.DynamicVal, false
	}
	return v, true
}

// report adds the diagnostics of an evaluation, withholding details that could quote a sensitive value. It drops
// duplicates, because a for expression fails once per element.
func (a *arg) report(diags hcl.Diagnostics) {
	secret := a.sensitiveRefs()
	reported := map[string]bool{}
	for _, d := range diags {
		if k, _ := a.ev.indexedKind(d); k != nil && a.ev.catalog.silent {
			a.ev.errors++
			continue
		}
		if d.Subject != nil {
			key := d.Subject.String() + d.Summary
			if reported[key] {
				continue
			}
			reported[key] = true
		}
		d = a.ev.withHint(d)
		if len(secret) > 0 && d.Subject != nil {
			d = &hcl.Diagnostic{Severity: d.Severity, Summary: d.Summary, Subject: d.Subject,
				Detail: fmt.Sprintf("The details are withheld, because %s is sensitive.", joinOr(secret))}
		}
		a.ev.add(d)
	}
}

// sensitiveRefs names the sensitive values that the expression mentions.
func (a *arg) sensitiveRefs() []string {
	var names []string
	ctx := a.context()
	for _, t := range a.refs {
		v, diags := t.TraverseAbs(ctx)
		if !diags.HasErrors() && v.ContainsMarked() {
			names = append(names, traversalText(t))
		}
	}
	return names
}

func traversalText(t hcl.Traversal) string {
	var b strings.Builder
	for i, step := range t {
		switch s := step.(type) {
		case hcl.TraverseRoot:
			b.WriteString(s.Name)
		case hcl.TraverseAttr:
			b.WriteString("." + s.Name)
		case hcl.TraverseIndex:
			b.WriteString("[" + keyText(t[i].(hcl.TraverseIndex).Key) + "]")
		}
	}
	return b.String()
}

// plainValue returns a known, unmarked value. A sensitive value is an error, and a null value sets a.null.
func (a *arg) plainValue() (cty.Value, bool) {
	v, ok := a.evaluate()
	if !ok {
		return v, false
	}
	return a.requirePlain(v)
}

// requirePlain refuses a value that is sensitive or unknown.
func (a *arg) requirePlain(v cty.Value) (cty.Value, bool) {
	if v.Type().IsPrimitiveType() && !v.IsMarked() && v.IsKnown() {
		a.null = v.IsNull()
		return v, true
	}
	if v.ContainsMarked() {
		_, marks := v.UnmarkDeep()
		a.fail("Sensitive value", "%s is sensitive and would become readable in %s. Sensitive values may be used in "+
			"user_data, metadata.admin_pass, fence options, a Ceph key, the login of an image's URL and sensitive "+
			"outputs only.", markNames(marks), a.name)
		return v, false
	}
	a.null = v.IsNull()
	if !a.null && !v.IsWhollyKnown() {
		a.failed = true
		a.ev.failUnknownValue(a)
		return v, false
	}
	return v, true
}

// failUnknownValue handles a value that is unknown because a dependency failed. It adds a diagnostic only if no error
// was reported yet.
func (ev *evaluator) failUnknownValue(a *arg) {
	if ev.errors == 0 && len(ev.unset) == 0 {
		a.failed = false
		a.fail("Value not known", "The value of %s isn't known.", a.name)
		return
	}
	ev.errors++ // The block that uses the value fails too.
}

func markNames(marks cty.ValueMarks) string {
	var names []string
	for m := range marks {
		if s, ok := m.(sensitiveMark); ok {
			names = append(names, string(s))
		}
	}
	slices.Sort(names)
	return joinOr(names)
}

// valueAs returns the value converted to typ. ok is false for null too.
func (a *arg) valueAs(typ cty.Type) (cty.Value, bool) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return v, false
	}
	return a.convert(v, typ)
}

func (a *arg) convert(v cty.Value, typ cty.Type) (cty.Value, bool) {
	if v.Type() == typ {
		return v, true
	}
	c, err := convertCells(v, typ)
	if err != nil {
		hint := ""
		if kind, ok := describeReference(v); ok {
			hint = fmt.Sprintf(" Its name is %s.name.", kind)
		}
		if typ == cty.Bool && v.Type() == cty.String && a.isComputed() {
			hint = a.boolHint()
		} else if is, ok := parseBoolString(v); ok && typ == cty.Bool {
			hint = fmt.Sprintf(" Write %t, without quotes.", is)
		}
		a.fail("Wrong type", "%s wants %s, this is %s.%s",
			a.name, withArticle(typ.FriendlyName()), describeValue(v), hint)
		return v, false
	}
	return c, true
}

func (a *arg) text() (string, bool) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return "", false
	}
	if v.Type() == cty.Number {
		a.warnNumbers(cty.String)
	}
	if v, ok = a.convert(integerToString(v), cty.String); !ok {
		return "", false
	}
	return v.AsString(), true
}

func (a *arg) boolean() (bool, bool) {
	v, ok := a.valueAs(cty.Bool)
	if !ok {
		return false, false
	}
	return v.True(), true
}

func (a *arg) integer(low, high int64) (int64, bool) {
	v, ok := a.valueAs(cty.Number)
	if !ok {
		return 0, false
	}
	f := v.AsBigFloat()
	n, acc := f.Int64()
	if acc != big.Exact || n < low || n > high {
		a.invalid("%s wants a whole number from %d to %d, this is %s.", a.name, low, high, numberText(f))
		return 0, false
	}
	return n, true
}

func (a *arg) float() (float64, bool) {
	v, ok := a.valueAs(cty.Number)
	if !ok {
		return 0, false
	}
	f, _ := v.AsBigFloat().Float64()
	return f, true
}

// textMap reads a map of strings. Numbers and bools are written as text.
func (a *arg) textMap() (map[string]string, bool) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return nil, false
	}
	return a.textMapOf(v)
}

func (a *arg) textMapOf(v cty.Value) (map[string]string, bool) {
	if t := v.Type(); !t.IsObjectType() && !t.IsMapType() {
		a.fail("Wrong type", "%s wants a map of strings, this is %s.", a.name, describeValue(v))
		return nil, false
	}
	numbers := false
	m := make(map[string]string, v.LengthInt())
	for it := v.ElementIterator(); it.Next(); {
		k, e := it.Element()
		s, err := convert.Convert(integerToString(e), cty.String)
		if err != nil || s.IsNull() {
			a.fail("Wrong type", "%s wants a map of strings, but %q is %s.", a.name, k.AsString(), describeValue(e))
			return nil, false
		}
		m[k.AsString()] = s.AsString()
		numbers = numbers || e.Type() == cty.Number
	}
	if numbers {
		a.warnNumbers(cty.Map(cty.String))
	}
	return m, true
}

// warnNumbers warns of numbers in the attribute whose spelling changes when they are converted to strings. It checks
// only the first element of a block.
func (a *arg) warnNumbers(typ cty.Type) {
	if !a.scope.perKey || a.scope.key == 0 {
		a.ev.warnNumbers(a.expr, typ, 0)
	}
}

// list returns the elements of a list, set or tuple.
func (a *arg) list() ([]cty.Value, bool) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return nil, false
	}
	if t := v.Type(); !t.IsListType() && !t.IsSetType() && !t.IsTupleType() {
		a.fail("Wrong type", "%s wants a list, this is %s.", a.name, describeValue(v))
		return nil, false
	}
	return v.AsValueSlice(), true
}

// reference reads a reference to a block of kind.
func (a *arg) reference(kind string) (spec.Address, bool) {
	if e, ok := a.expr.(*hclsyntax.ScopeTraversalExpr); ok && e.Traversal.RootName() == kind &&
		!e.Traversal.IsRelative() {
		if addr, ok, sure := a.directReference(e.Traversal, kind); sure {
			return addr, ok
		}
	}
	v, ok := a.plainValue()
	if !ok || a.null {
		return "", false
	}
	return a.referenceValue(v, kind)
}

// directReference resolves kind.label and kind.label[key] without evaluating them. If sure is false, the caller must
// evaluate the expression instead.
func (a *arg) directReference(t hcl.Traversal, kind string) (addr spec.Address, ok, sure bool) {
	label, isName := stepName(t, 1)
	if !isName {
		return "", false, false
	}
	b := a.ev.kinds[kind].find(label)
	if b == nil {
		return "", false, false
	}
	if b.elements == nil || b.failed && b.repeat != once {
		a.failed = true
		a.ev.errors++ // The referenced block has reported the error.
		return "", false, true
	}
	switch {
	case len(t) == 2 && b.repeat == once:
		return b.address, true, true
	case len(t) == 3 && b.repeat != once:
		if idx, isIndex := t[2].(hcl.TraverseIndex); isIndex {
			i, found := a.ev.requireElement(b, idx.Key, t.SourceRange())
			a.failed = !found
			if !found {
				return "", false, true
			}
			return b.elementAddress(i), true, true
		}
	}
	return "", false, false
}

// referenceValue reads the address out of the object that a reference evaluates to.
func (a *arg) referenceValue(v cty.Value, kind string) (spec.Address, bool) {
	if v.IsNull() {
		a.fail("Wrong type", "%s wants a reference to %s, this is null.", a.name, withArticle(kind))
		return "", false
	}
	if a.ev.replay != nil {
		return a.replayedReference(spec.Address(v.AsString()), kind)
	}
	k := a.ev.kinds[kind]
	if v.Type().Equals(k.kind.objectType()) {
		return spec.Address(v.GetAttr("address").AsString()), true
	}
	hint := ""
	t := v.Type()
	switch {
	case t == cty.String:
		hint = a.referenceHint(k, v.AsString())
	case t.IsListType() && t.ElementType().Equals(k.kind.objectType()):
		hint = " The block has count: pick one with [0]."
	case t.IsMapType() && t.ElementType().Equals(k.kind.objectType()):
		hint = " The block has for_each: pick one with [\"key\"]."
	}
	a.fail("Wrong type", "%s wants a reference to %s block, this is %s.%s",
		a.name, withArticle(kind), describeValue(v), hint)
	return "", false
}

// referenceHint suggests the reference that the user probably meant by the string s.
func (a *arg) referenceHint(k *kindBlocks, s string) string {
	if k.find(s) != nil {
		return a.unquoteHint(spec.NewAddress(k.kind.name(), s))
	}
	if addr, err := spec.ParseAddress(s); err == nil && addr.Kind() == k.kind.name() {
		return a.unquoteHint(addr)
	}
	for _, b := range k.visible() {
		if b.repeat == byKey {
			if _, ok := slices.BinarySearch(b.keys, s); ok {
				return a.unquoteHint(b.address.Key(s))
			}
		}
	}
	return fmt.Sprintf(" Write %s.label for a block %s \"label\".", k.kind.name(), k.kind.name())
}

// unquoteHint shows how to write addr as a reference instead of a string. JSON needs an interpolation, since it quotes
// everything.
func (a *arg) unquoteHint(addr spec.Address) string {
	addr = addr.Relative()
	if strings.HasSuffix(a.expr.Range().Filename, ".json") {
		return fmt.Sprintf(" Write \"${%s}\".", addr)
	}
	return fmt.Sprintf(" Write %s, without quotes.", addr)
}
