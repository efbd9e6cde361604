package expr

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Purpose says what an expression is for, and so which type its result has.
type Purpose int

// The purposes. Their results are a bool, a float64 within spec.MaxRawWeight, and a string.
const (
	Condition Purpose = iota
	Weight
	Message
)

// MaxSteps limits one evaluation. A step is a term, an element that is visited, or 16 bytes of a string.
const MaxSteps = 50_000

var errTooCostly = fmt.Errorf("it takes more than %d steps", MaxSteps)

// Mistake is a fault in an expression that shows without evaluating it.
type Mistake struct {
	Term    int    // the index of the term at fault
	Problem string // a clause, with what to do
	// Unknown is set if the term names something that doesn't exist. Known then lists what does.
	Unknown string
	Known   []string
}

// Error returns the problem.
func (m *Mistake) Error() string { return m.Problem }

// Program is a checked expression. It is not safe for concurrent use.
type Program struct {
	root    operand
	purpose Purpose
	inputs  []*input
	run     run
}

// Compile checks an expression and prepares it for evaluation. It returns a program or all the mistakes.
func Compile(e spec.Expr, purpose Purpose) (*Program, []Mistake) {
	return (&compiler{}).program(e, purpose)
}

func (c *compiler) program(e spec.Expr, purpose Purpose) (*Program, []Mistake) {
	tree, err := e.Tree()
	if err != nil {
		return nil, []Mistake{{Problem: err.Error()}}
	}
	root := c.expect(tree, [...]kind{Condition: kindBool, Weight: kindNumber, Message: kindString}[purpose])
	if len(c.mistakes) > 0 {
		return nil, c.mistakes
	}
	return &Program{root: root, purpose: purpose, inputs: c.inputs}, nil
}

// Eval evaluates the program, and also returns how many steps that took. An error names the part of the expression that
// failed, and its value.
func (p *Program) Eval(r *Request, c *Candidate) (result any, steps int, err error) {
	p.run = run{request: r, candidate: c, locals: p.run.locals[:0]}
	result, err = p.run.eval(&p.root)
	if n, ok := result.(float64); ok && p.purpose == Weight && math.Abs(n) > spec.MaxRawWeight {
		return nil, p.run.steps, fmt.Errorf("%s is %s, and a weight is from -1e15 to 1e15", p.root.text(), show(n))
	}
	return result, p.run.steps, err
}

// ReadsUsage reports whether a placement on a host can change the result for that host.
func (p *Program) ReadsUsage() bool {
	for _, in := range p.inputs {
		if in.fact.changes {
			return true
		}
	}
	return false
}

// AppendRequestKey appends to b all that the program reads of a request. Requests with equal keys get equal results.
func (p *Program) AppendRequestKey(b []byte, r *Request) []byte {
	return p.appendKey(b, RequestName, r, nil)
}

// AppendCandidateKey is AppendRequestKey for a host.
func (p *Program) AppendCandidateKey(b []byte, c *Candidate) []byte {
	return p.appendKey(b, CandidateName, nil, c)
}

func (p *Program) appendKey(b []byte, root string, r *Request, c *Candidate) []byte {
	for _, in := range p.inputs {
		if in.root == root {
			b = appendKey(b, in.value(r, c))
		}
	}
	return b
}

// Inputs lists the first few facts that the program reads: `request.ram is 512, candidate.labels.disk is null`.
func (p *Program) Inputs(r *Request, c *Candidate) string {
	const most = 6
	var parts []string
	for _, in := range p.inputs[:min(most, len(p.inputs))] {
		parts = append(parts, shorten(in.text)+" is "+show(in.value(r, c)))
	}
	if len(p.inputs) > most {
		parts = append(parts, "...")
	}
	return strings.Join(parts, ", ")
}

// operand is a compiled part of an expression.
type operand struct {
	node     *spec.ExprNode
	typ      *typ
	needed   kind // the type that its context requires
	code     func(*run) (any, error)
	constant bool
}

func (o *operand) text() string { return textOfNode(o.node) }

func textOfNode(n *spec.ExprNode) string { return shorten(hcltext.ExprNode(n)) }

// run is the state of one evaluation.
type run struct {
	request   *Request
	candidate *Candidate
	outcome   Outcome // instead of those two, in a check
	locals    []any   // the key and the value of each enclosing for
	steps     int
}

func (r *run) spend(steps int) error {
	r.steps += steps
	if r.steps > MaxSteps {
		return errTooCostly
	}
	return nil
}

// bytesPerStep makes long strings cost about as much as the time that they take.
const bytesPerStep = 16

// eval returns the value of an operand, converted to the type that its context requires.
func (r *run) eval(o *operand) (any, error) {
	if err := r.spend(1); err != nil {
		return nil, err
	}
	v, err := o.code(r)
	if err != nil {
		return nil, err
	}
	if text, ok := v.(string); ok {
		if err := r.spend(len(text) / bytesPerStep); err != nil {
			return nil, err
		}
	}
	converted, ok := convert(v, o.needed)
	if !ok {
		return nil, o.wrongValue(v, o.needed)
	}
	return converted, nil
}

func (o *operand) wrongValue(v any, needed kind) error {
	return &valueError{node: o.node, value: v, needed: needed}
}

// valueError means that an operand has an unusable value. It is worded only when it is shown, because try and can may
// discard thousands.
type valueError struct {
	node      *spec.ExprNode
	value     any
	needed    kind
	isElement bool // the value is one element of the operand
}

func (e *valueError) Error() string {
	subject := textOfNode(e.node)
	if e.isElement {
		subject = "an element of " + subject
	}
	return fmt.Sprintf("%s is %s, where %s is needed", subject, show(e.value), e.needed)
}

// IsAboutValue reports whether an error of Eval is one that try would catch.
func IsAboutValue(err error) bool {
	_, is := errors.AsType[*valueError](err)
	return is
}

// isFatal reports whether try and can must pass an error on.
func isFatal(err error) bool { return errors.Is(err, errTooCostly) }

// equal compares two values as HCL does: values of different kinds are never equal.
func (r *run) equal(a, b any) (bool, error) {
	if err := r.spend(1); err != nil || kindOf(a) != kindOf(b) {
		return false, err
	}
	switch a := a.(type) {
	case string:
		return a == b, r.spend(len(a) / bytesPerStep)
	case []any:
		return r.equalLists(a, b.([]any))
	case map[string]any:
		keys, values, err := r.entries(a)
		otherKeys, otherValues, otherErr := r.entries(b)
		if err != nil || otherErr != nil {
			return false, errTooCostly
		}
		return r.equalLists([]any{keys, values}, []any{otherKeys, otherValues})
	}
	return a == b, nil
}

func (r *run) equalLists(a, b []any) (same bool, err error) {
	same = len(a) == len(b)
	for i := 0; same && err == nil && i < len(a); i++ {
		same, err = r.equal(a[i], b[i])
	}
	return same, err
}

// entries returns the indexes and elements of a list, or the keys and values of a map in order of key.
func (r *run) entries(collection any) (keys, values []any, err error) {
	switch c := collection.(type) {
	case []any:
		for i := range c {
			keys = append(keys, float64(i))
		}
		values = c
	case map[string]any:
		for _, key := range sortedKeys(c) {
			keys, values = append(keys, key), append(values, c[key])
		}
		r.steps += 4 * len(c) // for sorting
	}
	return keys, values, r.spend(len(values))
}
