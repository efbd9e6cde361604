package expr

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/spec"
)

// function is one that can be applied to request and candidate. Names and meanings are Terraform's.
type function struct {
	params   []kind
	variadic bool                      // the last parameter can be repeated
	result   func(args []operand) *typ // its type
	apply    func(r *run, args []any) (any, error)
}

// FunctionNames lists the functions that can be applied to request and candidate, in order.
func FunctionNames() []string {
	return slices.Sorted(slices.Values(append(sortedKeys(functions), "can", "try")))
}

var functions = map[string]function{
	"abs":   numeric(math.Abs),
	"ceil":  numeric(math.Ceil),
	"floor": numeric(math.Floor),
	"min":   extreme(math.Min),
	"max":   extreme(math.Max),

	"startswith":  predicate(strings.HasPrefix),
	"endswith":    predicate(strings.HasSuffix),
	"strcontains": predicate(strings.Contains),
	"lower":       textual(strings.ToLower),
	"upper":       textual(strings.ToUpper),
	"trimspace":   textual(strings.TrimSpace),
	"split":       {params: []kind{kindString, kindString}, result: always(listOf(aText)), apply: split},
	"join":        {params: []kind{kindString, kindList}, result: always(aText), apply: join},
	"tonumber":    {params: []kind{kindAny}, result: always(aNumber), apply: toNumber},
	"tostring":    {params: []kind{kindAny}, result: always(aText), apply: toString},

	"alltrue":  quantifier(false),
	"anytrue":  quantifier(true),
	"sum":      {params: []kind{kindList}, result: always(aNumber), apply: sum},
	"length":   {params: []kind{kindAny}, result: always(aNumber), apply: length},
	"contains": {params: []kind{kindList, kindAny}, result: always(aBool), apply: contains},
	"keys":     {params: []kind{kindMap}, result: always(listOf(aText)), apply: keys},
	"values": {params: []kind{kindMap}, apply: values,
		result: func(args []operand) *typ { return listOf(args[0].typ.elements()) }},
	"lookup": {params: []kind{kindMap, kindString, kindAny}, apply: lookup,
		result: func(args []operand) *typ { return either(args[0].typ.elements(), args[2].typ) }},
	"coalesce": {params: []kind{kindAny}, variadic: true, result: elementType, apply: coalesce},
}

func (c *compiler) call(n *spec.ExprNode) operand {
	f, known := functions[n.Text]
	if !known && c.check {
		f, known = checkFunctions[n.Text]
	}
	switch count := len(n.Args); {
	case n.Text == "try" && count > 0, n.Text == "can" && count == 1:
		return c.attempt(n)
	case n.Text == "try", n.Text == "can":
		return c.fail(n, "write can(VALUE) or try(VALUE, FALLBACK)")
	case !known && c.check:
		return c.failUnknown(n, n.Text, CheckFunctionNames(),
			"the function %s can't be applied to what the planner decides; those that can are %s",
			show(n.Text), strings.Join(CheckFunctionNames(), ", "))
	case !known:
		return c.failUnknown(n, n.Text, FunctionNames(),
			"the function %s can't be applied to request or candidate; those that can are %s",
			show(n.Text), strings.Join(FunctionNames(), ", "))
	case count < len(f.params) || count > len(f.params) && !f.variadic:
		return c.fail(n, "%s takes %s", n.Text, f.describeParams())
	}
	args := make([]operand, len(n.Args))
	for i, arg := range n.Args {
		args[i] = c.expect(arg, f.params[min(i, len(f.params)-1)])
	}
	if elements := args[0].typ.elements(); n.Text == "contains" && !elements.mayEqual(args[1].typ) {
		c.failNeverEqual(n, "each element of the list", elements, args[1].text(), args[1].typ)
	}
	return operand{typ: f.result(args), code: func(r *run) (any, error) {
		given, err := r.evalAll(args)
		if err != nil {
			return nil, err
		}
		v, err := f.apply(r, given)
		if bad, ok := errors.AsType[*valueError](err); ok {
			bad.node = n.Args[len(n.Args)-1] // Each function can be unhappy only with its last argument.
			return nil, bad
		}
		if err != nil {
			return nil, err
		}
		return finite(n, v)
	}}
}

func (f *function) describeParams() string {
	var parts []string
	for _, k := range f.params {
		parts = append(parts, string(k))
	}
	if f.variadic {
		return parts[0] + ", or several"
	}
	return fmt.Sprintf("(%s)", strings.Join(parts, ", "))
}

// attempt compiles try and can, which evaluate their arguments themselves.
func (c *compiler) attempt(n *spec.ExprNode) operand {
	args := c.expectAll(n.Args, kindAny)
	first := func(r *run) (v any, err error) {
		for i := range args {
			if v, err = r.eval(&args[i]); err == nil || isFatal(err) {
				break
			}
		}
		return v, err
	}
	if n.Text == "try" {
		return operand{typ: elementType(args), code: first}
	}
	return operand{typ: aBool, code: func(r *run) (any, error) {
		_, err := first(r)
		if isFatal(err) {
			return nil, err
		}
		return err == nil, nil
	}}
}

// unusable is the error of a function about its last argument.
func unusable(v any, needed kind) error { return &valueError{value: v, needed: needed} }

// unusableElement is the error of a function about an element of its last argument.
func unusableElement(element any, needed kind) error {
	return &valueError{value: element, needed: needed, isElement: true}
}

func always(t *typ) func([]operand) *typ { return func([]operand) *typ { return t } }

func numeric(of func(float64) float64) function {
	return function{params: []kind{kindNumber}, result: always(aNumber),
		apply: func(_ *run, args []any) (any, error) { return of(args[0].(float64)), nil }}
}

func extreme(of func(a, b float64) float64) function {
	return function{params: []kind{kindNumber}, variadic: true, result: always(aNumber),
		apply: func(_ *run, args []any) (any, error) {
			result := args[0].(float64)
			for _, arg := range args[1:] {
				result = of(result, arg.(float64))
			}
			return result, nil
		}}
}

func predicate(holds func(text, part string) bool) function {
	return function{params: []kind{kindString, kindString}, result: always(aBool),
		apply: func(_ *run, args []any) (any, error) { return holds(args[0].(string), args[1].(string)), nil }}
}

func textual(of func(string) string) function {
	return function{params: []kind{kindString}, result: always(aText),
		apply: func(_ *run, args []any) (any, error) { return of(args[0].(string)), nil }}
}

// quantifier returns anytrue for true, and alltrue for false. A null element counts as false.
func quantifier(decisive bool) function {
	return function{params: []kind{kindList}, result: always(aBool), apply: func(r *run, args []any) (any, error) {
		list, result := args[0].([]any), !decisive
		if err := r.spend(len(list)); err != nil {
			return nil, err
		}
		for _, element := range list {
			holds, ok := element.(bool)
			if !ok && element != nil {
				return nil, unusableElement(element, kindBool)
			}
			if holds == decisive {
				result = decisive
			}
		}
		return result, nil
	}}
}

func split(r *run, args []any) (any, error) {
	separator, text := args[0].(string), args[1].(string)
	if err := r.spend(strings.Count(text, separator)); err != nil {
		return nil, err
	}
	return valueOf(strings.Split(text, separator)), nil
}

func join(r *run, args []any) (any, error) {
	separator := args[0].(string)
	var parts []string
	for _, element := range args[1].([]any) {
		text, ok := textOf(element)
		if !ok {
			return nil, unusableElement(element, kindString)
		}
		if err := r.spend(1 + (len(text)+len(separator))/bytesPerStep); err != nil {
			return nil, err
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, separator), nil
}

func toNumber(_ *run, args []any) (any, error) {
	if v, ok := convert(args[0], kindNumber); ok || args[0] == nil {
		return v, nil
	}
	return nil, unusable(args[0], kindNumber)
}

func toString(_ *run, args []any) (any, error) {
	if args[0] == nil {
		return nil, nil
	}
	if text, ok := textOf(args[0]); ok {
		return text, nil
	}
	return nil, unusable(args[0], kindString)
}

func sum(r *run, args []any) (any, error) {
	list, total := args[0].([]any), 0.0
	if err := r.spend(len(list)); err != nil {
		return nil, err
	}
	for _, element := range list {
		n, ok := convert(element, kindNumber)
		if !ok {
			return nil, unusableElement(element, kindNumber)
		}
		total += n.(float64)
	}
	return total, nil
}

func length(_ *run, args []any) (any, error) {
	switch v := args[0].(type) {
	case string:
		return float64(utf8.RuneCountInString(v)), nil
	case []any:
		return float64(len(v)), nil
	case map[string]any:
		return float64(len(v)), nil
	}
	return nil, unusable(args[0], "a list, a map or a string")
}

func contains(r *run, args []any) (any, error) {
	for _, element := range args[0].([]any) {
		if same, err := r.equal(element, args[1]); same || err != nil {
			return same, err
		}
	}
	return false, nil
}

func keys(r *run, args []any) (any, error) {
	all, _, err := r.entries(args[0])
	return all, err
}

func values(r *run, args []any) (any, error) {
	_, all, err := r.entries(args[0])
	return all, err
}

func lookup(_ *run, args []any) (any, error) {
	if v, ok := args[0].(map[string]any)[args[1].(string)]; ok {
		return v, nil
	}
	return args[2], nil
}

func coalesce(_ *run, args []any) (any, error) {
	for _, v := range args {
		if v != nil && v != "" {
			return v, nil
		}
	}
	return nil, unusable(args[len(args)-1], "a last value that is neither null nor empty")
}
