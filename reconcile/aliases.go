package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// These names remain until cmd/novaplan uses package driftcontrol directly.
type (
	Keeping = driftcontrol.Options
	Meter   = driftcontrol.Meter
	Origin  = driftcontrol.Origin
	Offer   = driftcontrol.Offer
	Offered = driftcontrol.Decision
	Offers  = driftcontrol.SpecQueue
)

const DefaultInterval = driftcontrol.DefaultInterval

var NewOffers, WhyDropped = driftcontrol.NewSpecQueue, driftcontrol.WhyDropped

func DroppedBefore(st state.State, plan string) string {
	text, _ := driftcontrol.LastDrop(st, plan)
	return text
}

func (c *Controller) Keep(ctx context.Context, opts Keeping) error {
	return c.RunDriftController(ctx, opts)
}

func (c *Controller) LastLook() *planner.Observed { return c.LastObservation() }
