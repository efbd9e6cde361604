package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/observe/usage"
	"github.com/novaplan/novaplan/spec"
)

// NewSampler returns a sampler that reads hosts through the controller's connections.
func (c *Controller) NewSampler() *usage.Sampler {
	return usage.New(c.rec.State, func(ctx context.Context, address spec.Address) (map[string]hypervisor.Use, error) {
		if seen := c.LastObservation(); seen != nil && seen.Hosts[address] != nil && !seen.Hosts[address].Reachable {
			return nil, hypervisor.ErrUnreachable // A status must not wait for it a second time.
		}
		defer c.hosts.Hold()()
		host, err := c.hosts.Host(ctx, address)
		if err != nil {
			return nil, err
		}
		all, err := timed.Wrap(host, c.opts.Times.CallLimits()).GuestUse(ctx)
		if err != nil {
			c.log.Debug("no usage of guests", "host", address, "error", err)
		}
		return all, err
	})
}

// Usage measures what instances and the guests of each host use, by address. It takes a second.
func (c *Controller) Usage(ctx context.Context) map[string]*wire.Usage {
	s := c.NewSampler()
	s.Measure(ctx)
	return s.Current()
}

// GuestStats returns the statistics of an active instance; see hypervisor.StatsReader. It adds "net.N.mac".
func (c *Controller) GuestStats(ctx context.Context, address spec.Address) (map[string]any, error) {
	h, d, err := c.findDomain(ctx, address)
	if err != nil {
		return nil, err
	}
	reader, ok := hypervisor.As[hypervisor.StatsReader](h)
	if !ok {
		return nil, fmt.Errorf("statistics of %s: %w", address, errors.ErrUnsupported)
	}
	stats, err := reader.GuestStats(ctx, d.UUID)
	if stats["net.count"] == int64(len(d.MACs)) { // Otherwise a patch has added NICs, and the order is unknown.
		for i, mac := range d.MACs {
			stats[fmt.Sprintf("net.%d.mac", i)] = mac
		}
	}
	return stats, err
}
