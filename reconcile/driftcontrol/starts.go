package driftcontrol

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const (
	// dependencyWait is how long a start waits for the guests in its depends_on.
	dependencyWait = 10 * time.Minute
	maxNamedWaits  = 10
)

// holdEarlyStarts returns the guests whose starts wait for a dependency, and says so in the status.
func (r *repairRound) holdEarlyStarts(st state.State, p *plan.Plan, out *repairResult) (hold []spec.Address) {
	early := drift.EarlyStarts(st, r.seen, p)
	for _, a := range slices.Sorted(maps.Keys(early)) {
		if st.IsHeld(a.Tenant()) { // Its time to wait begins when it may be started.
			continue
		}
		until, ok := r.startBy[a]
		if !ok {
			until = r.now.Add(dependencyWait)
		}
		out.startBy[a] = until
		if !r.now.Before(until) {
			continue
		}
		out.retryAt(until)
		if hold = append(hold, a); len(hold) <= maxNamedWaits {
			advice := advise.Command("start %s", a) + " starts it now"
			if in, ok := st.Instances.Get(string(a)); ok {
				advice = cmp.Or(planner.Objection(st, in, plan.AskStart), advice)
			}
			out.waits = append(out.waits, fmt.Sprintf("%s waits for %s on %s, at most until %s; %s",
				a, early[a].Address, r.env.Hosts.Name(st, early[a].Host), until.UTC().Format("15:04 MST"), advice))
		}
	}
	if more := len(hold) - maxNamedWaits; more > 0 {
		out.waits = append(out.waits, fmt.Sprintf("other guests that wait for their depends_on: %d", more))
	}
	return hold
}

// holdEarlyCreates returns the guests that aren't created before a dependency is, and says so in the status.
func holdEarlyCreates(st state.State, p *plan.Plan, out *repairResult) []spec.Address {
	early := drift.EarlyCreates(st, p)
	hold := slices.Sorted(maps.Keys(early))
	if len(hold) > 0 {
		out.waits = append(out.waits, fmt.Sprintf("%s must exist first, because of the depends_on of %s",
			early[hold[0]], phrase.Addresses(hold)))
	}
	return hold
}

// isPreapproved reports whether a change follows from a shutdown of the site or from a recorded stop.
func isPreapproved(ch plan.Change) bool {
	return ch.Reason.Code == plan.ReasonSiteStart || ch.Reason.Code == plan.ReasonRecordedStop
}

// judge judges a plan without the changes that an earlier command has approved.
func (r *repairRound) judge(p *plan.Plan) planner.Verdict {
	if !slices.ContainsFunc(p.Changes, isPreapproved) {
		return planner.Judge(p, r.policy)
	}
	rest := slices.DeleteFunc(slices.Clone(p.Changes), func(ch plan.Change) bool {
		return isPreapproved(ch) || len(ch.Operations) == 0 || ch.Action == plan.ActContinue
	})
	return planner.Judge(&plan.Plan{Changes: rest, Errors: p.Errors, Summary: p.Summary}, r.policy)
}

// followSite observes all hosts anew when a hold begins or ends, and the late ones when they have answered.
func (c *driftController) followSite(now *state.Site) {
	was := c.site
	c.site = now
	if was == now {
		return
	}
	at := time.Now()
	for address, h := range c.hosts {
		if was.Holds() != now.Holds() || was.Awaits(h.spec.Name, at) && !now.Awaits(h.spec.Name, at) {
			c.observeSoon(address)
		}
	}
	if was.Holds() != now.Holds() {
		c.needsRound, c.notBefore = true, at.Add(c.opts.Confirm)
		c.last.waits, c.last.unfinished, c.last.startBy, c.last.statusDirty = nil, nil, nil, true
		c.last.gaps, c.last.hasPlan = nil, false
	}
}
