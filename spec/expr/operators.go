package expr

import (
	"math"

	"github.com/novaplan/novaplan/spec"
)

func (c *compiler) unary(n *spec.ExprNode) operand {
	t := aBool
	if n.Op == spec.OpNegate {
		t = aNumber
	}
	of := c.expect(n.Args[0], t.kind)
	return operand{typ: t, code: func(r *run) (any, error) {
		v, err := r.eval(&of)
		if number, ok := v.(float64); ok {
			return 0 - number, err // -number would make a zero that is printed with a sign.
		}
		return v == false, err
	}}
}

func (c *compiler) binary(n *spec.ExprNode) operand {
	switch n.Op {
	case "&&", "||":
		return c.logical(n)
	case "==", "!=":
		return c.equality(n)
	}
	left, right := c.expect(n.Args[0], kindNumber), c.expect(n.Args[1], kindNumber)
	apply, t := arithmetic[n.Op], aNumber
	if apply == nil {
		apply, t = comparisons[n.Op], aBool
	}
	divides := n.Op == "/" || n.Op == "%"
	return operand{typ: t, code: func(r *run) (any, error) {
		a, b, err := r.evalBoth(&left, &right)
		if err != nil {
			return nil, err
		}
		if divides && b == 0.0 {
			return nil, right.wrongValue(b, "a divisor other than 0")
		}
		return finite(n, apply(a.(float64), b.(float64)))
	}}
}

// finite refuses a number that has overflowed.
func finite(n *spec.ExprNode, v any) (any, error) {
	if number, ok := v.(float64); ok && math.IsInf(number, 0) {
		return nil, &valueError{node: n, value: v, needed: "a finite number"}
	}
	return v, nil
}

var arithmetic = map[spec.Op]func(a, b float64) any{
	"+": func(a, b float64) any { return a + b },
	"-": func(a, b float64) any { return a - b },
	"*": func(a, b float64) any { return a * b },
	"/": func(a, b float64) any { return a / b },
	"%": func(a, b float64) any { return math.Mod(a, b) },
}

var comparisons = map[spec.Op]func(a, b float64) any{
	"<":  func(a, b float64) any { return a < b },
	"<=": func(a, b float64) any { return a <= b },
	">":  func(a, b float64) any { return a > b },
	">=": func(a, b float64) any { return a >= b },
}

func (r *run) evalBoth(left, right *operand) (a, b any, err error) {
	if a, err = r.eval(left); err == nil {
		b, err = r.eval(right)
	}
	return a, b, err
}

// logical evaluates its right side only if the left one leaves the result open, so that the left one can guard it.
func (c *compiler) logical(n *spec.ExprNode) operand {
	left, right := c.expect(n.Args[0], kindBool), c.expect(n.Args[1], kindBool)
	decisive := n.Op == "||"
	return operand{typ: aBool, code: func(r *run) (any, error) {
		if v, err := r.eval(&left); err != nil || v == decisive {
			return v, err
		}
		return r.eval(&right)
	}}
}

func (c *compiler) equality(n *spec.ExprNode) operand {
	left, right := c.expect(n.Args[0], kindAny), c.expect(n.Args[1], kindAny)
	if !left.typ.mayEqual(right.typ) {
		c.failNeverEqual(n, left.text(), left.typ, right.text(), right.typ)
	}
	wanted := n.Op == "=="
	return operand{typ: aBool, code: func(r *run) (any, error) {
		a, b, err := r.evalBoth(&left, &right)
		if err != nil {
			return nil, err
		}
		same, err := r.equal(a, b)
		return same == wanted, err
	}}
}

// failNeverEqual refuses a comparison that is false whatever the facts are, which would reject every host in silence.
func (c *compiler) failNeverEqual(n *spec.ExprNode, one string, a *typ, other string, b *typ) {
	advice := ""
	switch has := func(k kind) bool { return a.kind == k || b.kind == k }; {
	case has(kindString) && has(kindNumber):
		advice = "; put the number in quotes, or use tonumber"
	case has(kindString) && has(kindBool):
		advice = `; compare with "true" or "false" in quotes`
	case a.kind == b.kind:
		advice = "; they have different attributes, so compare their .name"
	case has(kindString) && has(kindMap):
		advice = "; to compare with a block, write its .name"
	}
	c.fail(n, "%s is %s and %s is %s, so they are never equal%s", one, a.kind, other, b.kind, advice)
}
