package placement

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// maxPlanSteps limits all evaluations for one plan, to a few seconds. expr.MaxSteps limits each.
const maxPlanSteps = 200_000_000

var errPlanTooCostly = fmt.Errorf("the filters and weighers take more than %d steps for this plan; "+
	"make them read less of request and candidate, or apply in parts with -target", maxPlanSteps)

// maxKeptResults limits the memory of a rule that tells many requests and hosts apart.
const maxKeptResults = 1 << 16

// rule evaluates the expression of a filter or weigher.
//
// Requests that agree in all that the expression reads form a class, and so do hosts. Unless it reads a host's use, it
// is evaluated once for each pair of classes.
type rule struct {
	policy  *ownPolicy
	name    string
	title   string
	source  spec.Source
	program *expr.Program // nil if the expression is invalid
	message *expr.Program // of a filter; may be nil
	invalid error
	failed  bool // the policy has a failure of this rule

	fixed     bool  // its results can be kept
	hostClass []int // by ordinal
	classes   int
	rows      map[string][]result // by class of request, then of host
	row       []result            // the row of the policy's request
}

// result is the outcome of an evaluation. The zero value means that there was none yet.
type result struct {
	value any
	err   error
}

func (o *ownPolicy) newRule(kind, name string, source spec.Source, e spec.Expr, purpose expr.Purpose) *rule {
	x := &rule{policy: o, name: name, title: fmt.Sprintf("%s %q", kind, name), source: source}
	x.program = x.compile(e, purpose)
	if x.program != nil {
		x.fixed = !x.program.ReadsUsage()
		o.rules = append(o.rules, x)
	}
	return x
}

// compile returns nil for an invalid expression, and makes the rule fail.
func (x *rule) compile(e spec.Expr, purpose expr.Purpose) *expr.Program {
	program, mistakes := expr.Compile(e, purpose)
	if len(mistakes) > 0 {
		x.invalid = errors.New(mistakes[0].Problem)
		x.fail(Failure{Problem: mistakes[0].Problem})
	}
	return program
}

func (x *rule) fail(f Failure) {
	if !x.failed {
		x.failed, f.Rule, f.Source = true, x.title, x.source
		x.policy.failures = append(x.policy.failures, f)
	}
}

// classifyHosts numbers the classes of hosts, and forgets the results for the previous ones.
func (x *rule) classifyHosts(hosts []expr.Candidate) {
	if !x.fixed {
		return
	}
	numbers := map[string]int{}
	x.hostClass = make([]int, len(hosts))
	for i := range hosts {
		key := string(x.program.AppendCandidateKey(nil, &hosts[i]))
		if _, known := numbers[key]; !known {
			numbers[key] = len(numbers)
		}
		x.hostClass[i] = numbers[key]
	}
	x.classes, x.rows = len(numbers), map[string][]result{}
}

// turnTo selects the results for a request, and appends to key the request attributes that the rule reads.
func (x *rule) turnTo(key []byte, r *expr.Request) []byte {
	start := len(key)
	key = x.program.AppendRequestKey(key, r)
	if x.rows != nil {
		x.row = x.rows[string(key[start:])]
		if x.row == nil {
			if len(x.rows)*x.classes > maxKeptResults {
				clear(x.rows)
			}
			x.row = make([]result, x.classes)
			x.rows[string(key[start:])] = x.row
		}
	}
	if x.message != nil { // Equal requests share their explanation too.
		key = x.message.AppendRequestKey(key, r)
	}
	return key
}

// result returns the value of the expression for r on host i.
func (x *rule) result(f *Fleet, r *Request, i int) result {
	if x.invalid != nil {
		return result{err: x.invalid}
	}
	x.policy.prepare(f, r)
	if !x.fixed {
		return x.evaluate(i)
	}
	kept := &x.row[x.hostClass[i]]
	if kept.value == nil && kept.err == nil {
		*kept = x.evaluate(i)
	}
	return *kept
}

func (x *rule) evaluate(i int) result {
	o := x.policy
	value, err := o.eval(x.program, i)
	if err != nil && !x.failed {
		x.fail(Failure{
			Instance: o.request.Instance, Host: o.hosts[i].Name, Problem: err.Error(),
			Inputs: x.program.Inputs(&o.facts, o.candidate(i)), IsAboutValue: expr.IsAboutValue(err),
		})
	}
	return result{value, err}
}

// eval runs a program for the prepared request on host i, within the budget of the plan.
func (o *ownPolicy) eval(p *expr.Program, i int) (any, error) {
	if o.steps > maxPlanSteps {
		return nil, errPlanTooCostly
	}
	value, steps, err := p.Eval(&o.facts, o.candidate(i))
	o.steps += steps
	return value, err
}

func (x *rule) asFilter(message spec.Expr) Filter {
	if len(message) > 0 {
		x.message = x.compile(message, expr.Message)
	}
	return Filter{
		Name: x.name, Why: x.why,
		Passes: func(f *Fleet, r *Request, i int) bool { return x.result(f, r, i).value == true },
	}
}

// why words a rejection. A message that can't be evaluated doesn't fail the plan, or else asking for an explanation
// could change the plan.
func (x *rule) why(f *Fleet, r *Request, i int) string {
	if err := x.result(f, r, i).err; err != nil {
		return "failed: " + err.Error()
	}
	o := x.policy
	inputs := func() string { return cmp.Or(x.program.Inputs(&o.facts, o.candidate(i)), "its condition is false") }
	if x.message == nil {
		return inputs()
	}
	text, err := o.eval(x.message, i)
	if err != nil {
		return fmt.Sprintf("%s (its error_message failed: %s)", inputs(), err)
	}
	if line := external.Printable(text.(string)); line != "" {
		return line
	}
	return inputs()
}

// asWeigher also returns a filter that removes the hosts for which the weigher fails, so explanations show them.
func (x *rule) asWeigher(multiplier float64) (guard Filter, w Weigher) {
	guard = Filter{
		Name: x.name, Why: x.why,
		Passes: func(f *Fleet, r *Request, i int) bool { return x.result(f, r, i).err == nil },
	}
	return guard, Weigher{
		Name: x.name, Multiplier: multiplier, Applies: always,
		Raw: func(f *Fleet, r *Request, i int) float64 {
			raw, _ := x.result(f, r, i).value.(float64)
			return raw
		},
	}
}
