package expr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// The expressions of a check block read a finished plan instead of a request and a candidate.

// PlanName is the name by which a check reads the plan as a whole.
const PlanName = "plan"

// MaxCheckSteps limits all checks of one plan together. A check may visit every instance of a large fleet.
const MaxCheckSteps = 10_000_000

// Outcome gives a check the facts about a plan. Its values are nil, bool, float64, string, []any and map[string]any,
// with the attributes that planType and instanceType list.
type Outcome interface {
	// Plan returns the value of the name plan.
	Plan() map[string]any
	// Instances returns an instance block: one instance, or a list or map of them if key is spec.KeyCount or
	// spec.KeyForEach. An error says why the block can't be read.
	Instances(block spec.Address, key string) (any, error)
}

func objectOf(attrs map[string]*typ) *typ { return &typ{kind: kindMap, attrs: attrs} }

var (
	namedType = objectOf(map[string]*typ{"address": aText, "name": aText})

	instanceType = objectOf(map[string]*typ{
		"address": aText, "name": aText, "state": aText, "uuid": aText, "metadata": mapOf(aText),
		"zone": namedType, "image": namedType,
		"host": objectOf(map[string]*typ{"address": aText, "name": aText, "zone": namedType, "labels": mapOf(aText)}),
		"flavor": objectOf(map[string]*typ{
			"address": aText, "name": aText, "vcpus": aNumber, "ram": aNumber, "disk": aNumber,
		}),
		"nic": listOf(objectOf(map[string]*typ{"name": aText, "fixed_ip": aText, "mac": aText, "network": namedType})),
	})

	planType = objectOf(map[string]*typ{
		"create": aNumber, "terminate": aNumber, "migrate": aNumber, "interrupt": aNumber, "unplaced": aNumber,
		"lost_disks": aNumber,
		"headroom":   mapOf(objectOf(map[string]*typ{"free": aNumber, "one_host_lost": aNumber})),
		"hosts": mapOf(objectOf(map[string]*typ{
			"address": aText, "name": aText, "zone": namedType, "labels": mapOf(aText), "mode": aText,
			"vcpus": aNumber, "ram": aNumber, "used_vcpus": aNumber, "used_ram": aNumber, "instances": aNumber,
		})),
	})
)

// CompileCheck is Compile for an expression of a spec.Assert. Evaluate the program with EvalCheck.
func CompileCheck(e spec.Expr, purpose Purpose) (*Program, []Mistake) {
	return (&compiler{check: true}).program(e, purpose)
}

// EvalCheck evaluates the program of a check. It takes the steps that it needs from stepsLeft, which begins at
// MaxCheckSteps for each plan.
func (p *Program) EvalCheck(o Outcome, stepsLeft *int) (any, error) {
	start := MaxSteps - *stepsLeft
	p.run = run{outcome: o, steps: start}
	result, err := p.run.eval(&p.root)
	*stepsLeft -= p.run.steps - start
	if errors.Is(err, errTooCostly) {
		return nil, fmt.Errorf("the checks of a plan are limited to %d steps in all", MaxCheckSteps)
	}
	return result, err
}

// outcome compiles a name of a check that isn't the variable of a for expression.
func (c *compiler) outcome(n *spec.ExprNode) operand {
	if n.Text == PlanName {
		return operand{typ: planType, code: func(r *run) (any, error) { return r.outcome.Plan(), nil }}
	}
	t := map[string]*typ{
		"": instanceType, spec.KeyCount: listOf(instanceType), spec.KeyForEach: mapOf(instanceType),
	}[n.Key]
	block, err := spec.ParseAddress(n.Text)
	if err != nil || block.Kind() != "instance" || t == nil {
		return c.fail(n, "nothing is called %s here", show(n.Text))
	}
	return operand{typ: t, code: func(r *run) (any, error) { return r.outcome.Instances(block, n.Key) }}
}

// checkFunctions can be applied in checks only.
var checkFunctions = map[string]function{
	"distinct": {params: []kind{kindList}, result: likeFirst, apply: distinct},
	"toset":    {params: []kind{kindList}, result: likeFirst, apply: distinct},
	"concat":   {params: []kind{kindList}, variadic: true, result: elementType, apply: concat},
	"flatten":  {params: []kind{kindList}, result: flatType, apply: flatten},
	"zipmap": {params: []kind{kindList, kindList}, apply: zipmap,
		result: func(args []operand) *typ { return mapOf(args[1].typ.elements()) }},
}

// CheckFunctionNames lists the functions that a check can apply to what the planner decides, in order.
func CheckFunctionNames() []string {
	return slices.Sorted(slices.Values(append(FunctionNames(), sortedKeys(checkFunctions)...)))
}

func likeFirst(args []operand) *typ { return listOf(args[0].typ.elements()) }

func flatType(args []operand) *typ {
	t := args[0].typ
	for t.kind == kindList {
		t = t.elements()
	}
	return listOf(t)
}

func distinct(r *run, args []any) (any, error) {
	kept, seen := []any{}, map[string]bool{}
	for _, element := range args[0].([]any) {
		key, err := r.identity(element)
		if err != nil {
			return nil, err
		}
		if !seen[key] {
			kept, seen[key] = append(kept, element), true
		}
	}
	return kept, nil
}

// identity returns a text that equal values share. It pays for each part before it writes it.
func (r *run) identity(v any) (string, error) {
	text, simple := textOf(v)
	if err := r.spend(1 + len(text)/bytesPerStep); simple || err != nil {
		return fmt.Sprintf("%s %q", kindOf(v), text), err
	}
	keys, values, err := r.entries(v)
	parts := make([]string, len(values))
	for i := 0; err == nil && i < len(values); i++ {
		parts[i], err = r.identity(values[i])
	}
	return fmt.Sprintf("%s %#v %v", kindOf(v), keys, parts), err
}

func concat(r *run, args []any) (any, error) {
	all := []any{}
	for _, list := range args {
		if err := r.spend(len(list.([]any))); err != nil {
			return nil, err
		}
		all = append(all, list.([]any)...)
	}
	return all, nil
}

func flatten(r *run, args []any) (any, error) { return r.appendFlat([]any{}, args[0]) }

func (r *run) appendFlat(flat []any, v any) ([]any, error) {
	err := r.spend(1)
	list, isList := v.([]any)
	if !isList {
		return append(flat, v), err
	}
	for i := 0; err == nil && i < len(list); i++ {
		flat, err = r.appendFlat(flat, list[i])
	}
	return flat, err
}

func zipmap(r *run, args []any) (any, error) {
	keys, values := args[0].([]any), args[1].([]any)
	if len(keys) != len(values) {
		return nil, unusable(values, "a list with one value for each key")
	}
	m := make(map[string]any, len(keys))
	for i, key := range keys {
		text, ok := textOf(key)
		if !ok || key == nil {
			return nil, fmt.Errorf("%s can't be the key of a map", show(key))
		}
		m[text] = values[i]
	}
	return m, r.spend(4 * len(m))
}
