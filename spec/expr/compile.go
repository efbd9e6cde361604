package expr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// compiler checks the types of an expression and turns it into closures, in one pass.
type compiler struct {
	inputs   []*input
	locals   []local // parallel to run.locals
	mistakes []Mistake
	check    bool // the expression belongs to a check block
}

// local is a variable of a for expression.
type local struct {
	name string
	typ  *typ
}

// fail notes a mistake. Its result fits everywhere, so that one mistake causes no others.
func (c *compiler) fail(n *spec.ExprNode, format string, args ...any) operand {
	c.mistakes = append(c.mistakes, Mistake{Term: n.At, Problem: fmt.Sprintf(format, args...)})
	return operand{typ: anything}
}

// failUnknown is fail for a name that isn't among the known ones.
func (c *compiler) failUnknown(n *spec.ExprNode, name string, known []string, format string, args ...any) operand {
	failed := c.fail(n, format, args...)
	last := &c.mistakes[len(c.mistakes)-1]
	last.Unknown, last.Known = name, known
	return failed
}

// expect compiles an operand whose place needs a value of one kind.
func (c *compiler) expect(n *spec.ExprNode, needed kind) operand {
	o := c.compile(n)
	o.node, o.needed = n, needed
	if !o.typ.fits(needed) {
		c.fail(n, "%s is %s, where %s is needed%s", o.text(), o.typ.kind, needed, adviceFor(o.typ.kind, needed))
	}
	return o
}

func adviceFor(is, needed kind) string {
	switch {
	case is == kindBool && needed == kindNumber:
		return "; write CONDITION ? 1 : 0"
	case needed == kindBool:
		return "; compare it with something"
	case is == kindString && needed == kindNumber:
		return "; sizes are plain numbers of MiB here"
	}
	return ""
}

func (c *compiler) expectAll(nodes []*spec.ExprNode, needed kind) (all []operand) {
	for _, n := range nodes {
		all = append(all, c.expect(n, needed))
	}
	return all
}

// expectCollection compiles an operand that must be a list or a map.
func (c *compiler) expectCollection(n *spec.ExprNode) operand {
	o := c.expect(n, kindAny)
	if !o.typ.fits(kindList) && !o.typ.fits(kindMap) {
		c.fail(n, "%s is %s, where %s is needed", o.text(), o.typ.kind, aCollection)
	}
	return o
}

// aCollection stands in messages where either kind would do.
const aCollection kind = "a list or a map"

func (c *compiler) compile(n *spec.ExprNode) operand {
	switch n.Op {
	case spec.OpNull:
		return constant(aNull, nil)
	case spec.OpTrue, spec.OpFalse:
		return constant(aBool, n.Op == spec.OpTrue)
	case spec.OpNumber:
		return constant(aNumber, n.Number)
	case spec.OpString:
		if _, numeric := parseNumber(n.Text); numeric {
			return constant(aText, n.Text)
		}
		return constant(aString, n.Text)
	case spec.OpName, spec.OpGet:
		return c.reference(n)
	case spec.OpList:
		return c.list(n)
	case spec.OpMap:
		return c.mapping(n)
	case spec.OpTemplate:
		return c.template(n)
	case spec.OpCall:
		return c.call(n)
	case spec.OpNot, spec.OpNegate:
		return c.unary(n)
	case spec.OpIf:
		return c.conditional(n)
	case spec.OpFor:
		return c.loop(n)
	}
	return c.binary(n)
}

func constant(t *typ, v any) operand {
	return operand{typ: t, constant: true, code: func(*run) (any, error) { return v, nil }}
}

// folded returns a collection as a constant if all its parts are, so that a table from a variable costs one step.
func folded(o operand, parts []operand) operand {
	if slices.ContainsFunc(parts, func(part operand) bool { return !part.constant }) {
		return o
	}
	if v, err := o.code(&run{}); err == nil {
		return constant(o.typ, v)
	}
	return o
}

func typesOf(all []operand) (types []*typ) {
	for i := range all {
		types = append(types, all[i].typ)
	}
	return types
}

func (r *run) evalAll(all []operand) ([]any, error) {
	values := make([]any, len(all))
	for i := range all {
		var err error
		values[i], err = r.eval(&all[i])
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (c *compiler) list(n *spec.ExprNode) operand {
	elements := c.expectAll(n.Args, kindAny)
	return folded(operand{
		typ: listOf(elementType(elements)), code: func(r *run) (any, error) { return r.evalAll(elements) },
	}, elements)
}

// elementType returns the type of the elements of a collection. Those of an empty one fit everywhere.
func elementType(elements []operand) *typ {
	if t := either(typesOf(elements)...); t.kind != kindNull {
		return t
	}
	return anything
}

func (c *compiler) mapping(n *spec.ExprNode) operand {
	var parts, values []operand
	for i := 0; i < len(n.Args); i += 2 {
		key, value := c.expect(n.Args[i], kindString), c.expect(n.Args[i+1], kindAny)
		parts, values = append(parts, key, value), append(values, value)
	}
	return folded(operand{typ: mapOf(elementType(values)), code: func(r *run) (any, error) {
		all, err := r.evalAll(parts)
		m := make(map[string]any, len(all)/2)
		for i := 0; i < len(all); i += 2 {
			m[all[i].(string)] = all[i+1]
		}
		return m, err
	}}, parts)
}

func (c *compiler) template(n *spec.ExprNode) operand {
	parts := c.expectAll(n.Args, kindAny)
	for i := range parts {
		if k := parts[i].typ.kind; k == kindList || k == kindMap {
			c.fail(n.Args[i], "%s is %s, which can't be part of a string; use join", parts[i].text(), k)
		}
	}
	return operand{typ: aText, code: func(r *run) (any, error) {
		values, err := r.evalAll(parts)
		var b strings.Builder
		for i, v := range values {
			text, ok := textOf(v)
			if !ok {
				return nil, parts[i].wrongValue(v, kindString)
			}
			b.WriteString(text)
		}
		return b.String(), err
	}}
}

func (c *compiler) conditional(n *spec.ExprNode) operand {
	test, yes, no := c.expect(n.Args[0], kindBool), c.expect(n.Args[1], kindAny), c.expect(n.Args[2], kindAny)
	result := either(yes.typ, no.typ)
	if !yes.typ.mayEqual(no.typ) && !(yes.typ.fits(kindNumber) && no.typ.fits(kindNumber)) {
		c.fail(n, "one result is %s and the other %s; give both the same type", yes.typ.kind, no.typ.kind)
	}
	return operand{typ: result, code: func(r *run) (any, error) {
		switch holds, err := r.eval(&test); {
		case err != nil:
			return nil, err
		case holds.(bool):
			return r.eval(&yes)
		}
		return r.eval(&no)
	}}
}

func (c *compiler) loop(n *spec.ExprNode) operand {
	over := c.expectCollection(n.Args[0])
	if over.typ.attrs != nil {
		c.fail(n, "%s is a single object, where a list or a map is needed", over.text())
	}
	key := anything
	switch over.typ.kind {
	case kindList:
		key = aNumber
	case kindMap:
		key = aText
	}
	at := len(c.locals)
	c.locals = append(c.locals, local{n.Key, key}, local{n.Text, over.typ.elements()})
	result, tests := c.expect(n.Args[1], kindAny), c.expectAll(n.Args[2:], kindBool)
	c.locals = c.locals[:at]
	return operand{typ: listOf(result.typ), code: func(r *run) (any, error) {
		collection, err := r.eval(&over)
		if err != nil {
			return nil, err
		}
		if k := kindOf(collection); k != kindList && k != kindMap {
			return nil, over.wrongValue(collection, aCollection)
		}
		keys, values, err := r.entries(collection)
		results := []any{}
		for i := 0; err == nil && i < len(values); i++ {
			r.locals = append(r.locals[:at], keys[i], values[i])
			results, err = r.appendIf(results, &result, tests)
		}
		return results, err
	}}
}

// appendIf appends one result of a for expression, unless it has a condition that is false.
func (r *run) appendIf(results []any, result *operand, tests []operand) ([]any, error) {
	for i := range tests {
		if holds, err := r.eval(&tests[i]); err != nil || !holds.(bool) {
			return results, err
		}
	}
	v, err := r.eval(result)
	return append(results, v), err
}
