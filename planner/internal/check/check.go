package check

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// Run adds a message to p for each assertion that doesn't hold. future is the fleet as the jobs of out leave it.
//
// Only a proposed spec is checked, and only by its own stack's checks. A check that fails because a host is lost must
// not keep the controller from repairing, nor hold up another stack, a one-off command or a destroy.
func Run(given *input.Given, future *placement.Fleet, out *draft.Draft, p *plan.Plan) {
	if o := given.Options; given.Desired.Proposal == nil || o.Destroy || len(o.Asks) > 0 {
		return
	}
	if p.Blocked() != nil {
		return // The plan omits the failed changes, so checks would fail spuriously.
	}
	facts := &outcome{given: given, future: future, jobs: out.Jobs, summary: p.Summary}
	stepsLeft := expr.MaxCheckSteps
	for _, c := range given.Spec.Checks {
		if c.Address.Tenant() != given.Options.Tenant {
			continue
		}
		for _, a := range c.Asserts {
			switch m := judge(&c, &a, facts, &stepsLeft); {
			case m == nil:
			case m.Blocks:
				m.Detail = append(m.Detail, `Its on_failure is "block": nothing is done until it holds.`)
				p.Errors = append(p.Errors, *m)
			default:
				p.Warnings = append(p.Warnings, *m)
			}
		}
	}
}

// judge returns the message about an assertion, or nil if it holds. One that can't be evaluated has failed, unless
// the options have left out an instance that it reads.
func judge(c *spec.Check, a *spec.Assert, facts *outcome, stepsLeft *int) *plan.Message {
	m := &plan.Message{Code: plan.CodeCheck, Address: c.Address, Source: a.Source, Blocks: c.Blocks}
	facts.lacksBlock = false
	holds, err := evaluate(a.Condition, expr.Condition, facts, stepsLeft)
	if o := facts.given.Options; err != nil {
		m.Summary = fmt.Sprintf("%s can't be evaluated: %v", c.Address, err)
		m.Blocks = m.Blocks && !(facts.lacksBlock && len(o.Target)+len(o.Exclude) > 0)
		return m
	}
	if holds.(bool) {
		return nil
	}
	text, err := evaluate(a.Message, expr.Message, facts, stepsLeft)
	if err != nil {
		text = fmt.Sprintf("its error_message can't be evaluated: %v", err)
	}
	lines := strings.Split(shorten(strings.TrimSpace(text.(string))), "\n")
	m.Summary, m.Detail = fmt.Sprintf("%s failed: %s", c.Address, lines[0]), lines[1:]
	return m
}

// maxMessage limits an error message, in characters. One that lists instances grows with the fleet.
const maxMessage = 2000

func shorten(text string) string {
	if cut := fmt.Sprintf("%.*s", maxMessage, text); cut != text {
		return cut + "..."
	}
	return text
}

// evaluate compiles and evaluates an expression. The language has checked it, but a spec may come from any client.
func evaluate(e spec.Expr, purpose expr.Purpose, facts *outcome, stepsLeft *int) (any, error) {
	program, mistakes := expr.CompileCheck(e, purpose)
	if len(mistakes) > 0 {
		return nil, &mistakes[0]
	}
	return program.EvalCheck(facts, stepsLeft)
}
