package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// Offer decides about an offer under a fixed policy, without the drift controller and its queue.
func (c *Controller) Offer(
	ctx context.Context, o driftcontrol.Offer, policy planner.Policy,
) (driftcontrol.Decision, error) {
	return c.decideOffer(ctx, o, func() (planner.Policy, string) { return policy, "" }, nil)
}
