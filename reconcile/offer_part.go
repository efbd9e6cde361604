package reconcile

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// partialSuffix ends the message of a revision that applies only a part of an offer.
const partialSuffix = ", without what waits for approval"

// goAheadInPart does the next thing that needn't wait for the approval of an offer, and reports whether there was any.
func (d offerDecider) goAheadInPart(ctx context.Context, p *plannedOffer) (tried bool, err error) {
	if tried, err = d.c.approvePart(ctx, p.approval(), p.plan, p.proposed, d.policy); tried || err != nil {
		return tried, err
	}
	if tried, err = d.c.approveModes(ctx, p.approval(), p.plan, d.policy); tried || err != nil {
		return tried, err
	}
	// A guest that the offer would terminate still has to leave a draining host, since the approval may never come.
	superseded := slices.DeleteFunc(slices.Clone(p.plan.Cancel), func(id string) bool {
		op, ok := p.proposed.Operations.Get(id)
		return ok && op.Action == state.Migrate && p.proposed.HostMode(op.From) == spec.ModeDrain
	})
	if p.provenance.OrNone().Branch == "" || len(superseded) == 0 || d.policy.Auto == planner.AutoNone {
		return false, nil
	}
	return true, d.c.withdrawSuperseded(ctx, p, superseded)
}

// approvePart approves the part of an offer that the policy allows, if that part is valid without the rest. That way a
// termination that awaits approval doesn't hold up an unrelated drain. It reports whether it attempted an approval, in
// which case the offer has to be planned again.
func (c *Controller) approvePart(
	ctx context.Context, a planner.Approval, whole *plan.Plan, proposed state.State, policy planner.Policy,
) (bool, error) {
	if proposed.Desired == nil || proposed.Desired.Base == nil {
		return false, nil
	}
	held := planner.Withheld(whole, policy, proposed.Desired.Base.Spec, proposed.Desired.Spec)
	if len(held) == 0 {
		return false, nil
	}
	a.Options.Exclude, a.Options.EditsOnly = held, true
	part, _, _, err := c.computePlan(ctx, forPlan, a.Spec, a.Options)
	if err != nil {
		return false, err
	}
	if part.Blocked() != nil || !hasNewWork(part) || !planner.Judge(part, policy).Auto {
		return false, nil
	}
	return c.commitPart(ctx, a, part)
}

// approveModes is approvePart for the hosts whose modes an offer edits, whatever else it has.
func (c *Controller) approveModes(
	ctx context.Context, a planner.Approval, whole *plan.Plan, policy planner.Policy,
) (tried bool, err error) {
	var part *plan.Plan
	if !planner.FindModesAhead(whole, policy, func(hosts []spec.Address) *plan.Plan {
		a.Options.Target = hosts
		part, _, _, err = c.computePlan(ctx, forPlan, a.Spec, a.Options)
		return part
	}) {
		return false, err
	}
	return c.commitPart(ctx, a, part)
}

// commitPart approves the plan for the targets or exclusions of a.
func (c *Controller) commitPart(ctx context.Context, a planner.Approval, part *plan.Plan) (tried bool, _ error) {
	if part.Base != a.Base { // The offer has to be reviewed against the new revision.
		return true, nil
	}
	a.Digest, a.Request = part.Digest, uuid.NewString()
	a.Message += partialSuffix
	approved, err := c.Approve(ctx, a)
	if err == nil && !approved.Stale {
		c.log.Info("a part of the offered spec is applied", "folder", a.Origin, "revision", approved.Revision,
			"only", a.Options.Target, "without", a.Options.Exclude)
	}
	return err == nil, err
}

// hasNewWork reports whether a plan does more than continue open operations and record blocks.
func hasNewWork(p *plan.Plan) bool {
	return len(p.Operations)+len(p.Cancel) > 0 ||
		slices.ContainsFunc(p.Changes, func(ch plan.Change) bool {
			return ch.Action != plan.ActContinue && !ch.IsBlockEdit()
		})
}
