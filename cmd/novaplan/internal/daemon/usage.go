package daemon

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile/observe/usage"
	"github.com/novaplan/novaplan/spec"
)

// sampleUsage samples the guests until ctx ends.
func (s *server) sampleUsage(ctx context.Context, active *activeController) {
	if s.conf.UsageInterval > 0 {
		sampler := active.NewSampler()
		active.sampler.Store(sampler)
		sampler.Run(ctx, s.conf.UsageInterval)
	}
}

// sampler returns the sampler that runs here, or nil.
func (s *controllerSlot) sampler() *usage.Sampler {
	if active, _ := s.peek(); active != nil {
		return active.sampler.Load()
	}
	return nil
}

// Usage returns the latest samples. Without a sampler it measures.
func (b *apiBackend) Usage(ctx context.Context) (all map[string]*wire.Usage) {
	if sampler := b.controllers.sampler(); sampler != nil {
		return sampler.Current()
	}
	_ = b.callOnce(ctx, func(ctx context.Context, c *activeController) error {
		all = c.Usage(ctx)
		return nil
	})
	return all
}

// SampledUsage implements api.UsageSampler.
func (b *apiBackend) SampledUsage() map[string]*wire.Usage {
	if sampler := b.controllers.sampler(); sampler != nil {
		return sampler.Current()
	}
	return nil
}

// usageHistory implements api.Ports.UsageHistory.
func (s *server) usageHistory(address spec.Address, span time.Duration) wire.UsageHistory {
	if sampler := s.controllers.sampler(); sampler != nil {
		return sampler.History(address, span)
	}
	return wire.UsageHistory{Points: []wire.Usage{}}
}
