package daemon

import (
	"context"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// Fence switches a host off.
func (b *apiBackend) Fence(ctx context.Context, req planner.FenceRequest) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error { return c.Fence(ctx, req) })
}

// Unfence switches a fenced host on.
func (b *apiBackend) Unfence(ctx context.Context, req planner.FenceRequest) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error { return c.Unfence(ctx, req) })
}

// Evacuate plans and approves an evacuation.
func (b *apiBackend) Evacuate(ctx context.Context, e plan.Evacuation, by string) (p *plan.Plan, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		p, err = c.Evacuate(ctx, e, by)
		return err
	})
	return p, err
}
