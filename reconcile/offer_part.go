package reconcile

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// partly ends the message of a revision that has only a part of what a folder says.
const partly = ", without what waits for approval"

// offerPart approves what of an offer needs nobody's word, when that is whole without the rest: somebody's termination
// that waits doesn't hold back another's drain. It reports whether anything was begun; the rest is decided about after
// that.
func (c *Controller) offerPart(
	ctx context.Context, a planner.Approval, whole *planner.Plan, proposed state.State, policy planner.Policy,
) (bool, error) {
	if proposed.Desired == nil || proposed.Desired.Base == nil {
		return false, nil
	}
	held := planner.Withheld(whole, policy, proposed.Desired.Base.Spec, proposed.Desired.Spec)
	if len(held) == 0 {
		return false, nil
	}
	a.Options.Exclude, a.Options.EditsOnly = held, true
	part, _, _, err := c.compute(ctx, a.Spec, a.Options)
	if err != nil {
		return false, err
	}
	if part.Blocked() != nil || !newIn(part) || !planner.Judge(part, policy).Auto {
		return false, nil
	}
	a.Base, a.Digest, a.Request = part.Base, part.Digest, uuid.NewString()
	a.Message += partly
	approved, err := c.Approve(ctx, a)
	if err == nil && !approved.Stale {
		c.log.Info("a part of what was offered goes ahead", "folder", a.Origin, "revision", approved.Revision,
			"without", held)
	}
	return err == nil, err
}

// newIn reports whether a plan has anything that isn't under way.
func newIn(p *planner.Plan) bool {
	return len(p.Operations)+len(p.Cancel) > 0 ||
		slices.ContainsFunc(p.Changes, func(ch planner.Change) bool { return ch.Action != planner.ActContinue })
}
