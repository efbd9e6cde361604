package driftcontrol

import (
	"context"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// resubscribesPerInterval is how often in Options.Interval a failed event subscription is retried.
const resubscribesPerInterval = 10

// listenForEvents notifies the main loop of a host's events until ctx ends. It passes on only the address, because an
// observation finds out what changed.
func (c *driftController) listenForEvents(ctx context.Context, host *spec.Host) {
	for try := 0; ctx.Err() == nil; try++ {
		subscription, unsubscribe := context.WithCancel(ctx)
		if events, err := c.subscribe(subscription, host); err == nil {
			if try > 0 {
				c.notify(ctx, host.Address) // Events may have been missed since the last subscription.
			}
			for range events {
				c.notify(ctx, host.Address)
			}
			c.notify(ctx, host.Address) // Losing the connection is an event too.
		}
		unsubscribe()
		_ = loop.Sleep(ctx, jitter(c.opts.Interval/resubscribesPerInterval))
	}
}

// subscribe returns a host's events. The channel is closed when ctx or the connection ends.
func (c *driftController) subscribe(ctx context.Context, host *spec.Host) (<-chan hypervisor.Event, error) {
	h, err := c.env.Hosts.Connect(ctx, host)
	if err != nil {
		return nil, err
	}
	return h.Events(ctx)
}

// notify asks the main loop to observe a host soon.
func (c *driftController) notify(ctx context.Context, address spec.Address) {
	select {
	case c.events <- address:
	case <-ctx.Done():
	}
}
