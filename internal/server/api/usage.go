package api

import (
	"context"
	"math"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerUsageRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "usage", Method: http.MethodGet, Path: "/v1/usage", Tags: []string{"look"},
		Summary: "The processor, memory, disk and network use of each instance, and of each host's guests",
	}, h.getUsage)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "usage-history", Method: http.MethodGet, Path: "/v1/usage/history", Tags: []string{"look"},
		Summary: "The use of one instance, or of a host's guests, in the last hours",
	}, h.getUsageHistory)
}

// seesUsage hides hosts from tenants, because their figures tell of other stacks.
func seesUsage(sc scope.Scope, a spec.Address) bool {
	return sc.Sees(a) && !(sc.Confined && a.Kind() == "host")
}

type usageInput struct {
	Brief bool `query:"brief" doc:"only the sampled processor and memory of instances, rounded; contacts no host"`
}

// getBriefUsage returns what a list needs for every instance. Rounded figures compress to a fraction of exact ones.
func (h *Handler) getBriefUsage(ctx context.Context) (*out[*wire.FleetUsage], error) {
	if err := reserveRows(ctx, h.Planner.State().Instances.Len()); err != nil {
		return nil, err
	}
	answer := &wire.FleetUsage{Usage: map[string]*wire.Usage{}}
	if sampler, ok := h.Planner.(UsageSampler); ok {
		for address, use := range sampler.SampledUsage() {
			if a := spec.Address(address); a.Kind() == "instance" && scopeOf(ctx).Owns(a) {
				answer.Usage[address] = &wire.Usage{
					At: use.At.Truncate(time.Second), CPUs: round(use.CPUs, 1.0/128),
					Memory: round(use.Memory, 1<<20), Resident: round(use.Resident, 1<<20),
				}
			}
		}
	}
	return respond(answer)
}

// round returns the nearest multiple of step, or nil for a figure that isn't known.
func round(figure *float64, step float64) *float64 {
	if figure == nil {
		return nil
	}
	return new(math.Round(*figure/step) * step)
}

func (h *Handler) getUsage(ctx context.Context, req *usageInput) (*out[*wire.FleetUsage], error) {
	if req.Brief {
		return h.getBriefUsage(ctx)
	}
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	answer := &wire.FleetUsage{Usage: map[string]*wire.Usage{}}
	if meter, ok := h.Planner.(UsageMeter); ok {
		for address, use := range meter.Usage(ctx) {
			if seesUsage(scopeOf(ctx), spec.Address(address)) {
				answer.Usage[address] = use
			}
		}
	}
	return respond(answer)
}

type usageHistoryInput struct {
	Address string `query:"address" required:"true" maxLength:"1024" doc:"such as instance.web[0] or host.kvm1"`
	Hours   int    `query:"hours" minimum:"1" maximum:"6" default:"1"`
}

func (h *Handler) getUsageHistory(ctx context.Context, req *usageHistoryInput) (*out[*wire.UsageHistory], error) {
	address, err := scopeOf(ctx).ParseAddress(req.Address)
	if err != nil {
		return nil, err
	}
	st := h.Planner.State()
	_, exists := st.Instances.Get(string(address))
	if d := st.Desired; d != nil && !exists {
		exists = d.Index.Hosts[address] != nil || d.Index.Instances[address] != nil
	}
	switch {
	case !exists || !scopeOf(ctx).Sees(address):
		return nil, scope.NotFound(address)
	case !seesUsage(scopeOf(ctx), address):
		return nil, &wire.Error{Code: wire.CodeForbidden, Message: "a host's usage needs a credential for the whole fleet"}
	case h.UsageHistory == nil:
		return respond(&wire.UsageHistory{Points: []wire.Usage{}})
	}
	return respond(new(h.UsageHistory(address, time.Duration(req.Hours)*time.Hour)))
}
