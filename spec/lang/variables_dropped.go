package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// The conversion to an object type drops the attributes that the type lacks, so a misspelt optional attribute gets its
// default. This file warns of that.

// droppedAttribute is an attribute that one object type lacks, in all the objects that are converted to that type.
type droppedAttribute struct {
	name      string
	within    string        // the place of the type in the variable's, such as "[*].disk"
	declared  cty.Type      // the object type
	paths     [][]cty.Value // the keys that lead to the first few
	count     int
	sensitive bool
}

// dropFinder compares a value with the type that it will be converted to.
type dropFinder struct {
	kinds     map[string]*kindBlocks
	found     []*droppedAttribute
	path      []cty.Value
	sensitive bool // the value at path is sensitive
}

func (f *dropFinder) walk(v cty.Value, typ cty.Type, within string) {
	if typ.IsPrimitiveType() || typ == cty.DynamicPseudoType {
		return
	}
	defer func(was bool) { f.sensitive = was }(f.sensitive)
	f.sensitive = f.sensitive || v.IsMarked()
	v, _ = v.Unmark()
	if countOf(v) == 0 || hasNamedElements(v.Type()) != hasNamedElements(typ) || f.isReference(v.Type()) {
		return
	}
	for i, it := 0, v.ElementIterator(); it.Next(); i++ {
		key, element := it.Element()
		f.path = append(f.path, key)
		switch inner := elementType(typ, key, i); {
		case !typ.IsObjectType():
			f.walk(element, inner, within+"[*]")
		case typ.HasAttribute(key.AsString()):
			f.walk(element, inner, within+"."+key.AsString())
		default:
			f.note(key.AsString(), typ, within)
		}
		f.path = f.path[:len(f.path)-1]
	}
}

func (f *dropFinder) note(name string, typ cty.Type, within string) {
	at := slices.IndexFunc(f.found, func(d *droppedAttribute) bool { return d.name == name && d.within == within })
	if at < 0 {
		if at = len(f.found); at == maxDroppedAttributes {
			return
		}
		f.found = append(f.found, &droppedAttribute{name: name, within: within, declared: typ})
	}
	d := f.found[at]
	d.count, d.sensitive = d.count+1, d.sensitive || f.sensitive
	if d.count <= maxListedKeys {
		d.paths = append(d.paths, slices.Clone(f.path))
	}
}

// maxDroppedAttributes limits the warnings about one value.
const maxDroppedAttributes = 20

func hasNamedElements(t cty.Type) bool { return t.IsObjectType() || t.IsMapType() }

// elementType returns the type that typ wants for the i-th element of a value, or any type if it has no such element.
func elementType(typ cty.Type, key cty.Value, i int) cty.Type {
	switch {
	case typ.IsCollectionType():
		return typ.ElementType()
	case typ.IsTupleType() && i < typ.Length():
		return typ.TupleElementType(i)
	case typ.IsObjectType() && typ.HasAttribute(stringOf(key)):
		return typ.AttributeType(stringOf(key))
	}
	return cty.DynamicPseudoType
}

// warnDropped warns once of each attribute of raw that the type of v lacks.
func (ev *evaluator) warnDropped(v *variable, raw cty.Value) {
	f := dropFinder{sensitive: v.sensitive, kinds: ev.kinds}
	f.walk(raw, v.typ, "")
	for _, d := range f.found {
		writer, expr, at := ev, v.valueExpr, v.rng
		if ev.call != nil && ev.call.args[v.name] != nil {
			writer, expr = ev.parent, ev.call.args[v.name].expr
		}
		if expr != nil {
			at = expr.Range()
		}
		id := fmt.Sprint("dropped ", at, d.within, " ", d.name)
		if ev.seen[id] {
			continue
		}
		ev.seen[id] = true
		var places []string
		for _, path := range d.paths {
			if key := writer.findKey(expr, path); key != nil {
				if places = append(places, fileLine(key.Range())); len(places) == 1 {
					at = key.Range()
				}
			}
		}
		if places == nil && !d.sensitive {
			places = slices.Clone(ev.keyPlaces[d.name])
		}
		ev.warnUnquoted(at, "Unknown attribute is ignored", d.describe(v, slices.Compact(places)))
	}
}

func (d *droppedAttribute) describe(v *variable, places []string) string {
	name, declared := fmt.Sprintf("the attribute %.80q", d.name), sortedKeys(d.declared.AttributeTypes())
	if d.sensitive {
		name = "an attribute of this sensitive value"
	}
	text := fmt.Sprintf("The type of var.%s%s (%s) lacks %s, so it is dropped", v.name, d.within, fileLine(v.rng), name)
	if d.count > 1 {
		text += fmt.Sprintf(" from %d objects", d.count)
	}
	hint := suggestFrom(d.name, declared)
	if at := slices.IndexFunc(declared, func(s string) bool { return strings.EqualFold(s, d.name) }); at >= 0 {
		hint = " Did you mean " + declared[at] + "?"
	}
	text += "." + hint
	if len(places) > 0 {
		text += " That name is written at " + joinAnd(places) + "."
	}
	return text + " Correct or remove it, or add it to the type."
}

// findKey returns the last key of path within the literal that expr is or refers to, or nil if that is computed.
func (ev *evaluator) findKey(expr hcl.Expression, path []cty.Value) (key hcl.Expression) {
	for _, step := range path {
		for range maxOriginDepth {
			if ref, ok := expr.(*hclsyntax.ScopeTraversalExpr); ok {
				expr = ev.findOrigin(ref.Traversal)
			}
		}
		if expr == nil {
			return nil
		}
		pairs, _ := hcl.ExprMap(expr)
		elements, _ := hcl.ExprList(expr)
		expr, key = nil, nil
		for _, pair := range pairs {
			if name, ok := constantKey(pair.Key); ok && name == stringOf(step) {
				key, expr = pair.Key, pair.Value
			}
		}
		if step.Type() == cty.Number && step.IsKnown() {
			if i, _ := step.AsBigFloat().Int64(); i >= 0 && i < int64(len(elements)) {
				expr = elements[i]
			}
		}
	}
	return key
}

// isReference reports whether t is the type of a reference to a block. A variable may take a part of its attributes.
func (f *dropFinder) isReference(t cty.Type) bool {
	if !t.IsObjectType() || !t.HasAttribute("address") {
		return false
	}
	for _, k := range f.kinds {
		if t.Equals(k.kind.objectType()) {
			return true
		}
	}
	return false
}
