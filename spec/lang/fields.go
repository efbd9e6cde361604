package lang

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/spec"
)

// This file has one field constructor for each type of the language. A field leaves its target unchanged if the
// attribute is null or invalid.

func (f field[T]) mandatory() field[T] {
	f.required = true
	return f
}

// withDoc sets the field's description, which appears in docs/reference/language.md and in messages.
func (f field[T]) withDoc(doc string) field[T] {
	f.doc = doc
	return f
}

// withDefaultDoc documents the field's default. The default itself is set by the table's newValue function.
func (f field[T]) withDefaultDoc(def string) field[T] {
	f.def = def
	return f
}

// withValues names the choices that editors offer, if the field's type doesn't list them.
func (f field[T]) withValues(values []string) field[T] {
	f.values = strings.Join(values, " ")
	return f
}

// withCheck adds a check that runs after a valid, non-null value was stored.
func (f field[T]) withCheck(check func(a *arg, dst *T)) field[T] {
	set := f.set
	f.set = func(a *arg, dst *T) {
		set(a, dst)
		if !a.failed && !a.null {
			check(a, dst)
		}
	}
	return f
}

// addressOnly marks a field whose expression is read as syntax, so that references to blocks in it aren't evaluated.
func addressOnly[T any](f field[T]) field[T] {
	f.address = true
	return f
}

// newField returns a field that set decodes. The typ describes the accepted values in the documentation.
func newField[T any](name, typ string, set func(a *arg, dst *T)) field[T] {
	return field[T]{fieldInfo: fieldInfo{name: name, typ: typ}, set: set}
}

func textField[T any](name string, at func(*T) *string) field[T] {
	return newField(name, "string", func(a *arg, dst *T) {
		if s, ok := a.text(); ok {
			*at(dst) = s
			if odd := invisibleCharWarning(s); odd != "" && name != "description" {
				a.warn("Invisible character", "%s", odd)
			}
		}
	})
}

func boolField[T any](name string, at func(*T) *bool) field[T] {
	return newField(name, "bool", func(a *arg, dst *T) {
		if v, ok := a.boolean(); ok {
			*at(dst) = v
		}
	})
}

// trueByDefault is boolField for a setting whose absence is stored.
func trueByDefault[T any](name string, negated func(*T) *bool) field[T] {
	return newField(name, "bool", func(a *arg, dst *T) {
		if v, ok := a.boolean(); ok {
			*negated(dst) = !v
		}
	}).withDefaultDoc("true")
}

func intField[T any](name string, low, high int, at func(*T) *int) field[T] {
	return newField(name, "number", func(a *arg, dst *T) {
		if n, ok := a.integer(int64(low), int64(high)); ok {
			*at(dst) = int(n)
		}
	})
}

// ratioField reads an overcommit ratio: a number above 0.
func ratioField[T any](name string, at func(*T) *float64) field[T] {
	return newField(name, "number", func(a *arg, dst *T) {
		f, ok := a.float()
		if !ok {
			return
		}
		if f <= 0 || f > 1e6 || math.IsNaN(f) {
			a.invalid("An overcommit ratio is above 0 and at most 1,000,000, this is %g.", f)
			return
		}
		*at(dst) = f
	})
}

// enumField reads one of a fixed set of words. The keys of planned are refused as "Not supported yet".
func enumField[T any, E ~string](name string, values []E, planned map[string]string, at func(*T) *E) field[T] {
	words := make([]string, len(values))
	for i, v := range values {
		words[i] = string(v)
	}
	quoted := prefixed("", words)
	for i := range quoted {
		quoted[i] = `"` + quoted[i] + `"`
	}
	return newField(name, joinOr(quoted), func(a *arg, dst *T) {
		s, ok := a.text()
		if !ok {
			return
		}
		if reason, ok := planned[s]; ok {
			a.fail("Not supported yet", "%s = %q: %s.", a.name, s, reason)
			return
		}
		if !slices.Contains(words, s) {
			a.invalid("%s is %s, this is %q.%s", a.name, joinOr(quoted), s, didYouMean(s, words))
			return
		}
		*at(dst) = E(s)
	})
}

// sizeField reads an amount of memory or disk; plain numbers count in unit.
func sizeField[T any](name string, unit spec.MiB, low spec.MiB, at func(*T) *spec.MiB) field[T] {
	plain := map[spec.MiB]string{1: "MiB", 1024: "GiB"}[unit]
	return newField(name, "size, plain numbers are "+plain, func(a *arg, dst *T) {
		v, ok := a.plainValue()
		if !ok || a.null {
			return
		}
		var m spec.MiB
		var err error
		switch v.Type() {
		case cty.Number:
			m, err = sizeOfNumber(v.AsBigFloat(), unit)
		case cty.String:
			m, err = parseSize(v.AsString(), unit)
		default:
			a.fail("Wrong type", "%s wants a size such as \"2GiB\", this is %s.", a.name, describeValue(v))
			return
		}
		doubt := doubtPlainSize(v, plain)
		if doubt != "" && err == nil && a.ev.replay == nil {
			a.warn("Is this size meant?", "%s", doubt)
		}
		switch {
		case err != nil && doubt != "":
			a.invalid("%s", doubt)
		case err != nil:
			a.invalid("%s.", err)
		case m < low:
			a.invalid("%s is at least %d MiB, this is %s.", a.name, low, describeValue(v))
		default:
			*at(dst) = m
		}
	})
}

func durationField[T any](name string, at func(*T) *time.Duration) field[T] {
	return newField(name, "duration", func(a *arg, dst *T) {
		s, ok := a.text()
		if !ok {
			return
		}
		d, err := parseDuration(s)
		if err != nil {
			a.invalid("%s.", err)
			return
		}
		*at(dst) = d
	})
}

func textMapField[T any](name string, at func(*T) *map[string]string) field[T] {
	return newField(name, "map of strings", func(a *arg, dst *T) {
		if m, ok := a.textMap(); ok {
			*at(dst) = m
		}
	})
}

func refField[T any](name, kind string, at func(*T) *spec.Address) field[T] {
	return newField(name, "reference to "+withArticle(kind), func(a *arg, dst *T) {
		if addr, ok := a.reference(kind); ok {
			*at(dst) = addr
		}
	})
}

// orFalse lets a field be false instead of a value. reset clears the field, and notes which of the two is written.
func (f field[T]) orFalse(reset func(dst *T, isFalse bool)) field[T] {
	readValue := f.set
	f.set = func(a *arg, dst *T) {
		v, ok := a.evaluate()
		if !ok {
			return
		}
		isFalse := v.RawEquals(cty.False)
		if reset(dst, isFalse); !isFalse {
			readValue(a, dst)
		}
	}
	return f
}

// secretField reads a text that may be sensitive.
func secretField[T any](name string, at func(*T) *spec.Secret) field[T] {
	return newField(name, "string, may be sensitive", func(a *arg, dst *T) {
		v, ok := a.evaluate()
		if !ok {
			return
		}
		if s, ok := a.secretText(v, a.name); ok {
			*at(dst) = spec.NewSecret(s)
			if name == "user_data" {
				at(dst).Public = a.publicLines(v, s)
			}
		}
	})
}

// secretText converts a value that may be marked to text.
func (a *arg) secretText(v cty.Value, name string) (string, bool) {
	if a.skipUnset(v) {
		return "", false
	}
	v, marks := v.UnmarkDeep()
	if !v.IsWhollyKnown() {
		a.failed = true
		a.ev.failUnknownValue(a)
		return "", false
	}
	a.null = v.IsNull()
	if a.null {
		return "", false
	}
	s, err := convert.Convert(v, cty.String)
	if err != nil {
		got := describeValue(v)
		if len(marks) > 0 {
			got = v.Type().FriendlyName()
		}
		a.fail("Wrong type", "%s wants a string, this is %s.", name, got)
		return "", false
	}
	return s.AsString(), true
}

// addressesField reads a list of addresses of instances, never evaluated. A block with count or
// for_each stands for all its elements.
func addressesField[T any](name string, at func(*T) *[]spec.Address) field[T] {
	f := newField(name, "list of instance addresses", func(a *arg, dst *T) {
		if addrs, ok := a.addresses(); ok {
			*at(dst) = addrs
		}
	})
	f.address = true
	return f
}

func (a *arg) addresses() ([]spec.Address, bool) {
	exprs, diags := hcl.ExprList(a.expr)
	if diags.HasErrors() {
		a.fail("Wrong type", "%s wants a list of addresses in brackets: [instance.web[0]].", a.name)
		return nil, false
	}
	var out []spec.Address
	for _, e := range exprs {
		targets, ok := a.ev.resolveInstances(a, e)
		if !ok {
			a.failed = true
			continue
		}
		for _, t := range targets {
			out = a.appendTarget(out, t, e)
		}
	}
	return out, !a.failed
}

// appendTarget appends the addresses of the instances that the expression e names.
func (a *arg) appendTarget(out []spec.Address, t target, e hcl.Expression) []spec.Address {
	if t.block == a.scope.block && (t.whole || t.block.repeat == once || a.scope.perKey && t.element == a.scope.key) {
		hint := " A server_group relates the instances of one block to each other."
		if a.name == "depends_on" {
			hint = ""
		}
		at := *a // Report on a copy, so that the remaining elements are checked too.
		at.expr = e
		at.fail("Refers to itself", "%s of %s names the block itself.%s", a.name, t.block.title(), hint)
		a.failed = true
		return out
	}
	if !t.whole {
		return append(out, t.address())
	}
	for i := range t.block.size() {
		out = append(out, t.block.elementAddress(i))
	}
	return out
}

// readKeywords reads a list of bare names, as in ignore_changes.
func readKeywords(a *arg) ([]string, bool) {
	exprs, diags := hcl.ExprList(a.expr)
	if diags.HasErrors() {
		if w := hcl.ExprAsKeyword(a.expr); w != "" {
			return []string{w}, true
		}
		a.fail("Wrong type", "%s wants a list of names in brackets, without quotes.", a.name)
		return nil, false
	}
	var words []string
	for _, e := range exprs {
		w := hcl.ExprAsKeyword(e)
		if w == "" {
			a.fail("Wrong type", "%s wants a list of names, without quotes.", a.name)
			return nil, false
		}
		words = append(words, w)
	}
	return words, true
}

// textList reads a list of strings.
func (a *arg) textList() ([]string, bool) {
	vals, ok := a.list()
	if !ok {
		return nil, false
	}
	out := make([]string, 0, len(vals))
	for _, v := range vals {
		s, err := convert.Convert(v, cty.String)
		if err != nil || s.IsNull() {
			a.fail("Wrong type", "%s wants a list of strings, this contains %s.", a.name, describeValue(v))
			return nil, false
		}
		out = append(out, s.AsString())
	}
	return out, true
}

// refsField reads a list of references, or a reference to a whole block with count or for_each.
func refsField[T any](name, kind string, at func(*T) *[]spec.Address) field[T] {
	return newField(name, "list of references to "+kind+"s", func(a *arg, dst *T) {
		if addresses, ok := a.references(kind); ok {
			*at(dst) = addresses
		}
	})
}

// references reads a list of references and drops duplicates.
func (a *arg) references(kind string) ([]spec.Address, bool) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return nil, false
	}
	if v.Type().Equals(a.ev.kinds[kind].kind.objectType()) {
		a.fail("Wrong type", "%s wants a list of references to %ss: put square brackets around this one.", a.name, kind)
		return nil, false
	}
	if !v.CanIterateElements() {
		a.fail("Wrong type", "%s wants a list of references to %ss, this is %s.", a.name, kind, describeValue(v))
		return nil, false
	}
	addresses := make([]spec.Address, 0, v.LengthInt())
	seen := make(map[spec.Address]bool, v.LengthInt())
	for it := v.ElementIterator(); it.Next(); {
		_, e := it.Element()
		address, ok := a.referenceValue(e, kind)
		if !ok {
			return nil, false
		}
		if !seen[address] {
			seen[address] = true
			addresses = append(addresses, address)
		}
	}
	return addresses, true
}
