package lang

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// kind is a type of top-level block that has an address. It hides the type parameter of table.
type kind interface {
	name() string
	description() string
	schema() *schema
	decode(ev *evaluator, b *block)
	// objectType and object return the type and the value of a reference to element i of b.
	objectType() cty.Type
	object(ev *evaluator, b *block, i int) cty.Value
	// index makes the elements of an evaluated spec known by their addresses, and replay checks them.
	index(ev *evaluator, s *spec.Spec)
	replay(ev *evaluator, s *spec.Spec)
}

// field is one attribute of T and how it is read.
type field[T any] struct {
	fieldInfo
	set func(a *arg, dst *T)
}

// nestedBlock is one kind of nested block of T.
type nestedBlock[T any] struct {
	blockInfo
	clear func(dst *T)
	add   func(ev *evaluator, it *blockItem, sc scope, dst *T)
}

// table describes a type of block: its attributes and nested blocks, and how they are decoded into a T.
type table[T any] struct {
	kindName string
	doc      string
	fields   []field[T]
	nested   []nestedBlock[T]
	planned  map[string]string
	single   bool // the block takes neither count nor for_each

	newValue    func(b *block) T        // returns a T with its defaults
	copyFor     func(src T, b *block) T // copies a shared result for b; needed only for kinds in equalBodies
	setIdentity func(dst *T, address spec.Address, name string)
	check       func(c *checker, dst *T) // checks relations between attributes; may be nil
	typ         cty.Type
	value       func(ev *evaluator, src *T) cty.Value

	sch *schema
}

// build derives the schema of t and returns t. Messages call the block by the given title.
func (t *table[T]) build(title string) *table[T] {
	var fields []fieldInfo
	for _, f := range t.fields {
		fields = append(fields, f.fieldInfo)
	}
	if !t.single {
		fields = append(fields, repeatFields...)
	}
	var blocks []blockInfo
	for _, n := range t.nested {
		blocks = append(blocks, n.blockInfo)
	}
	t.sch = newSchema(title, fields, blocks, t.planned)
	return t
}

// withDoc sets the description of the block, and returns t.
func (t *table[T]) withDoc(doc string) *table[T] {
	t.doc = doc
	return t
}

func (t *table[T]) description() string  { return t.doc }
func (t *table[T]) name() string         { return t.kindName }
func (t *table[T]) schema() *schema      { return t.sch }
func (t *table[T]) objectType() cty.Type { return t.typ }

func (t *table[T]) object(ev *evaluator, b *block, i int) cty.Value {
	return t.value(ev, &b.elements.([]T)[i])
}

// newBodyTable returns the table of a block that has only attributes and can't be repeated.
func newBodyTable[N any](title string, fields ...field[N]) *table[N] {
	return (&table[N]{fields: fields, single: true}).build(title)
}

// nestBlock makes inner a nested block of T. The optional start function returns the defaults, add stores one decoded
// block in the T, and clear removes all stored blocks.
func nestBlock[T, N any](
	info blockInfo, inner *table[N], start func() N, clear func(*T), add func(a *arg, dst *T, label string, n N),
) nestedBlock[T] {
	info.schema = inner.sch
	return nestedBlock[T]{blockInfo: info, clear: clear, add: func(ev *evaluator, it *blockItem, sc scope, dst *T) {
		var n N
		if start != nil {
			n = start()
		}
		inner.fill(ev, it.content, sc, &n, allItems)
		inner.checkRequired(ev, it.content, withArticle(inner.sch.title))
		a := arg{ev: ev, scope: sc, expr: hcl.StaticExpr(cty.NilVal, it.def), rng: it.def, name: info.name}
		a.broken = it.content.hasBrokenAttr()
		label := it.label
		if sc.label != nil {
			label = *sc.label
		}
		add(&a, dst, label, n)
	}}
}

// decode evaluates a block: first the attributes that all elements share, then the rest for each element.
func (t *table[T]) decode(ev *evaluator, b *block) {
	c := b.content
	if !ev.expand(b) {
		b.failed = true
		return
	}
	before := ev.errors
	proto := t.decodeCommon(ev, b)
	sc := scope{block: b}

	out := make([]T, b.size())
	differs := c.variesByKey()
	if differs && len(out) > 1 {
		c.wrapIntegerParts()
	}
	ck := &checker{ev: ev, block: b}
	for i := range out {
		if i%1024 == 1023 && ev.cancelled() {
			break
		}
		out[i] = proto
		v := &out[i]
		t.setIdentity(v, b.elementAddress(i), b.elementName(i))
		if differs {
			t.fill(ev, c, sc.forKey(i), v, perKeyItems)
		}
		if t.check != nil && ev.errors == before && !c.hasBrokenAttr() {
			// After an error, a value that seems to be missing may only be invalid.
			ck.element = i
			t.check(ck, v)
		}
	}
	b.elements = out
	b.failed = ev.errors > before
}

// selection chooses the attributes and nested blocks that fill decodes.
type selection int

const (
	allItems    selection = iota
	commonItems           // those that are equal for all elements of the block
	perKeyItems           // those that refer to count, each or an iterator
)

func (s selection) includes(perKey bool) bool { return s == allItems || perKey == (s == perKeyItems) }

// fill decodes the selected attributes and nested blocks of c into dst.
func (t *table[T]) fill(ev *evaluator, c *content, sc scope, dst *T, want selection) {
	for i := range c.attrs {
		item := &c.attrs[i]
		if item.broken || item.field >= len(t.fields) || !want.includes(item.perKey) {
			continue
		}
		f := &t.fields[item.field]
		a := arg{ev: ev, scope: sc, item: item, expr: item.expr, rng: item.rng, name: f.name, refs: item.refs}
		f.set(&a, dst)
		if a.null && f.required && !a.failed {
			a.fail("Missing argument", "The argument %q is required, so that it can't be null.", f.name)
		}
		if a.failed && item.perKey {
			item.broken = true // Report the error once, not for every key.
		}
	}
	for n := range t.nested {
		t.fillNested(ev, c, n, sc, dst, want)
	}
}

func (t *table[T]) fillNested(ev *evaluator, c *content, n int, sc scope, dst *T, want selection) {
	present, perKey := false, false
	for i := range c.blocks {
		if c.blocks[i].nested == n {
			present = true
			perKey = perKey || c.blocks[i].perKey
		}
	}
	if !present || !want.includes(perKey) {
		return
	}
	nb := &t.nested[n]
	nb.clear(dst)
	made := 0
	for i := range c.blocks {
		it := &c.blocks[i]
		if it.nested != n {
			continue
		}
		ev.expandNested(it, sc, func(sc scope) {
			if made++; nb.max > 0 && made > nb.max && it.dynamic != nil {
				ev.errorf(it.def, "Duplicate block",
					"Only one %s block is possible here, and this dynamic block makes more.", nb.name)
				return
			}
			nb.add(ev, it, sc, dst)
		})
	}
}

// checkRequired reports required attributes that are omitted. The message names the block, because JSON may have many
// blocks on one line.
func (t *table[T]) checkRequired(ev *evaluator, c *content, block string) {
	for i := range t.fields {
		f := &t.fields[i]
		if !f.required {
			continue
		}
		if c.attr(t.sch, f.name) == nil {
			ev.reportMissing(c.header, "Missing argument", fmt.Sprintf(
				"The argument %q is required in %s. Add it.\n%[1]s: %[3]s",
				f.name, block, manualLink().ReplaceAllString(f.doc, "$1")))
		}
	}
}
