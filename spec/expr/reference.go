package expr

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// reference compiles a name, or a chain of attributes and indexes.
func (c *compiler) reference(n *spec.ExprNode) operand {
	root, f, key := c.resolve(n)
	switch {
	case f == nil && n.Op == spec.OpGet:
		return c.element(n)
	case f == nil:
		return c.variable(n)
	case f == unknownFact:
		return operand{typ: anything}
	case f.read == nil:
		names := sortedKeys(f.attrs)
		return c.fail(n, "%s can't be used as a whole; write one of its attributes, such as %[1]s.name (it has %s)",
			textOfNode(n), strings.Join(names, ", "))
	}
	in := c.addInput(&input{text: hcltext.ExprNode(n), root: root, fact: f, key: key})
	t := f.typ
	if key != nil {
		t = t.element
	}
	return operand{typ: t, code: func(r *run) (any, error) {
		v := in.value(r.request, r.candidate)
		if m, ok := v.(map[string]any); ok {
			return v, r.spend(4 * len(m)) // It was copied.
		}
		return v, nil
	}}
}

// unknownFact stands for an attribute whose mistake has been noted.
var unknownFact = &fact{}

// resolve returns the fact that n names, and the key if n is one entry of a map of strings. f is nil if n is anything
// else.
func (c *compiler) resolve(n *spec.ExprNode) (root string, f *fact, key *string) {
	if n.Op == spec.OpName && c.findLocal(n.Text) < 0 && !c.check {
		return n.Text, roots[n.Text], nil
	}
	if n.Op != spec.OpGet {
		return "", nil, nil
	}
	step := n.Args[1]
	switch root, f, key = c.resolve(n.Args[0]); {
	case f == unknownFact:
		return root, f, nil
	case f == nil || key != nil || step.Op != spec.OpString:
	case f.attrs[step.Text] != nil:
		return root, f.attrs[step.Text], nil
	case f.attrs != nil:
		names := sortedKeys(f.attrs)
		c.failUnknown(n, step.Text, names, "%s has no attribute %s; it has %s",
			textOfNode(n.Args[0]), show(step.Text), strings.Join(names, ", "))
		return root, unknownFact, nil
	case f.typ.kind == kindMap && f.typ.element == aText:
		return root, f, &step.Text
	}
	return "", nil, nil
}

func (c *compiler) addInput(in *input) *input {
	if at := slices.IndexFunc(c.inputs, func(known *input) bool { return known.text == in.text }); at >= 0 {
		return c.inputs[at]
	}
	c.inputs = append(c.inputs, in)
	return in
}

// findLocal returns the index of the innermost variable of that name, or -1.
func (c *compiler) findLocal(name string) int {
	for at, l := range slices.Backward(c.locals) {
		if l.name == name && name != "" {
			return at
		}
	}
	return -1
}

func (c *compiler) variable(n *spec.ExprNode) operand {
	at := c.findLocal(n.Text)
	if at < 0 && c.check {
		return c.outcome(n)
	}
	if at < 0 {
		return c.fail(n, "nothing is called %s here", show(n.Text))
	}
	return operand{typ: c.locals[at].typ, code: func(r *run) (any, error) { return r.locals[at], nil }}
}

// element compiles the choice of an element. A key that a map lacks gives null, and so do a null map and a null key.
// In a check a missing key is an error, as elsewhere in a spec.
func (c *compiler) element(n *spec.ExprNode) operand {
	from, key := c.expectCollection(n.Args[0]), c.expect(n.Args[1], kindAny)
	if from.typ.kind == kindList && !key.typ.fits(kindNumber) {
		return c.fail(n, "%s is a list, whose elements have numbers; to look for an element, use contains", from.text())
	}
	t := from.typ.elements()
	if name, attrs := n.Args[1].Text, from.typ.attrs; attrs != nil && n.Args[1].Op == spec.OpString {
		if t = attrs[name]; t == nil {
			return c.failUnknown(n, name, sortedKeys(attrs), "%s has no attribute %s; it has %s",
				from.text(), show(name), strings.Join(sortedKeys(attrs), ", "))
		}
	}
	return operand{typ: t, code: func(r *run) (any, error) {
		collection, err := r.eval(&from)
		if err != nil {
			return nil, err
		}
		k, err := r.eval(&key)
		if err != nil || collection == nil {
			return nil, err
		}
		switch collection := collection.(type) {
		case map[string]any:
			name, ok := textOf(k)
			if !ok {
				return nil, key.wrongValue(k, kindString)
			}
			if k == nil {
				return nil, nil
			}
			v, found := collection[name]
			if !found && r.outcome != nil {
				return nil, fmt.Errorf("%s has no key %s", from.text(), show(name))
			}
			return v, nil
		case []any:
			index, _ := convert(k, kindNumber)
			if i, ok := index.(float64); ok && i >= 0 && i < float64(len(collection)) && i == math.Trunc(i) {
				return collection[int(i)], nil
			}
			return nil, key.wrongValue(k, kind("an index into "+show(collection)))
		}
		return nil, from.wrongValue(collection, aCollection)
	}}
}
