package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// logDecisions logs how the hosts of an approved plan were chosen, and why none was for its unplaced instances.
func (c *Controller) logDecisions(ctx context.Context, request string, plan *plan.Plan) {
	if !c.log.Enabled(ctx, slog.LevelDebug) {
		return
	}
	for i := range plan.Operations {
		op := &plan.Operations[i]
		if recorded, ok := c.rec.State().Operations.Get(op.ID); ok { // A client's operation has a request of its own.
			c.logDecision(recorded.Request, op.Instance, op.Decision)
		}
	}
	for _, u := range plan.Unplaced {
		if u.Placement != nil {
			d := &state.Decision{Candidates: u.Placement.Candidates}
			for _, r := range u.Placement.Rejections {
				d.Rejections = append(d.Rejections, state.Rejection{Filter: r.Filter, Hosts: r.Hosts, Example: r.Example})
			}
			c.logDecision(request, u.Address, d)
		}
	}
}

// logDecision writes what Nova's scheduler logs at debug level. d may be nil.
func (c *Controller) logDecision(request string, instance spec.Address, d *state.Decision) {
	if d == nil {
		return
	}
	log, left := c.log.With("request", request, "instance", string(instance)), d.Candidates
	counts := []string{fmt.Sprintf("start=%d", left)}
	for _, filter := range placement.New(c.rec.State().Whole().Scheduler).Filters() {
		if at := slices.IndexFunc(d.Rejections, func(r state.Rejection) bool { return r.Filter == filter }); at >= 0 {
			left -= d.Rejections[at].Hosts
		}
		counts = append(counts, fmt.Sprintf("%s=%d", filter, left))
	}
	log.Debug("scheduler filtered hosts", "left", strings.Join(counts, " "))
	for _, h := range d.Best {
		var parts []string
		for _, p := range h.Parts {
			parts = append(parts, fmt.Sprintf("%s=%.3f*%g", p.Weigher, p.Normalized, p.Multiplier))
		}
		log.Debug("scheduler weighed host", "host", h.Host, "weight", h.Weight, "weighers", strings.Join(parts, " "))
	}
	if d.Host == "" {
		log.Debug("scheduler found no valid host")
	} else {
		log.Debug("scheduler selected host", "host", d.Host)
	}
}
