// Package extscheduler runs the planner together with the spec's external scheduler. The planner is pure and only lists
// its questions; this package asks them over HTTP and plans again with the answers. Without an external scheduler, or
// with nothing to place, it plans once and calls nobody.
package extscheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Plan is planner.Compute. It asks only what opts.Answers leaves open. If the scheduler fails, the plan says so.
func Plan(
	ctx context.Context, st state.State, seen *observed.Fleet, now time.Time, opts plan.Options,
) *plan.Plan {
	var plan *plan.Plan
	settle(ctx, opts.Answers, func(answers external.Answers) *external.Call {
		opts.Answers = answers
		plan = planner.Compute(st, seen, now, opts)
		return plan.Questions
	})
	return plan
}

// Explain is planner.Explain, with every placement of the plan explained.
func Explain(ctx context.Context, st state.State, seen *observed.Fleet, address spec.Address) *planner.Explanation {
	var e *planner.Explanation
	settle(ctx, external.Answers{}, func(answers external.Answers) *external.Call {
		if e = planner.Explain(st, seen, seen.At, plan.Options{Explain: true, Answers: answers}, address); e == nil {
			return nil
		}
		return e.Questions
	})
	return e
}

// Retry is planner.PlanRetry.
func Retry(
	ctx context.Context, st state.State, seen *observed.Fleet, now time.Time, op *state.Operation,
) planner.Retry {
	var r planner.Retry
	settle(ctx, external.Answers{}, func(answers external.Answers) *external.Call {
		r = planner.PlanRetry(st, seen, now, op, answers)
		return r.Questions
	})
	return r
}

// maxRounds limits how often one plan is computed. An answer leads to new questions only if it changes what else has to
// move, so nearly every plan needs one round.
const maxRounds = 16

// settle repeats attempt until it has no more questions. An attempt that is told of a failure has none.
func settle(ctx context.Context, answers external.Answers, attempt func(external.Answers) *external.Call) {
	var spent time.Duration
	for round := 0; ; round++ {
		call := attempt(answers)
		if call == nil {
			return
		}
		if round == maxRounds {
			answers.Failure = fmt.Sprintf("its answers led to new questions %d times; apply in parts", round)
			continue
		}
		begun := time.Now()
		given, err := ask(ctx, call, call.Timeout-spent)
		spent += time.Since(begun)
		answers.Given = append(slices.Clip(answers.Given), given...)
		if err != nil {
			answers.Failure = err.Error()
		}
	}
}
