package driftcontrol

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// isConfirmed reports whether a difference was found at least twice and has lasted for Options.Confirm.
func (c *driftController) isConfirmed(e *difference, now time.Time) bool {
	return e.count > 1 && now.Sub(e.since) >= c.opts.Confirm
}

// detectDrift compares new observations with the record and updates the ledger.
func (c *driftController) detectDrift(fresh []observation) {
	st := c.env.Record.State()
	now := time.Now()
	for _, obs := range fresh {
		h := c.hosts[obs.address]
		o := c.seen.Hosts[obs.address]
		baseline := drift.Baseline{
			State: st, Before: obs.before, Files: c.listingBasis(h), Shared: c.seen, Instance: c.addresses.lookup(st),
			Ended: c.ended.lookup(st),
		}
		restore := c.ledger.keepUnseen(obs.address, baseline)
		first, gone := c.ledger.replace(obs.address, baseline.At(obs.address, o), now)
		restore()
		for _, key := range c.ledger.byHost[obs.address] { // Schedule the observation that confirms them.
			e := c.ledger.open[key]
			if e == nil {
				continue // It was found on another host since.
			}
			if again := e.since.Add(c.opts.Confirm); !c.isConfirmed(e, now) && h.due.After(again) {
				c.schedule.set(h, again)
			}
		}
		if len(first) > 0 {
			h.fullDue = now // Observe its disks too.
			for path, at := range c.sharedListedAt {
				if now.Sub(at) >= c.opts.Confirm {
					delete(c.sharedListedAt, path)
				}
			}
		}
		if len(first)+len(gone) > 0 {
			c.needsRound, c.last.statusDirty = true, true
		}
		if parked := describeParked(st, o); parked != h.parked {
			h.parked, c.needsRound = parked, true
		}
		if unusable := findUnusablePools(o); !slices.Equal(unusable, h.unusable) {
			h.unusable, c.needsRound = unusable, true
		}
		c.reportResolved(gone)
		c.noteLeftDomains(st, obs.address, o)
	}
	c.reportConfirmed(st, now)
	if c.detectInventoryChange(st, fresh) || len(c.ledger.notes) > 0 {
		c.needsRound = true
	}
}

// describeParked returns the power of a host's guests that the spec doesn't want running. No finding tells that one
// which should be paused or suspended has been resumed, and only a plan does.
func describeParked(st state.State, o *observed.Host) string {
	var lines []string
	for i := 0; st.Desired != nil && i < len(o.Domains); i++ {
		d := &o.Domains[i]
		in, _ := st.Instances.Get(string(d.Address))
		want := st.Desired.Index.Instances[d.Address]
		if want != nil && in.WantedPower(want) != "" && in.WantedPower(want) != spec.Running {
			lines = append(lines, d.UUID+" "+string(d.Power))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// findUnusablePools returns a host's pools that hang or lack their storage, without the texts, which may vary. A plan
// may leave their guests alone, and a finding tells only of the pools with root disks.
func findUnusablePools(o *observed.Host) (pools []observed.IdlePool) {
	for _, p := range o.Idle {
		if p.Hung || p.Why != "" {
			pools = append(pools, observed.IdlePool{Path: p.Path, Hung: p.Hung, Lost: p.Lost})
		}
	}
	return pools
}

// listingBasis returns a function that gives the record as it was when one of the host's pools was listed.
func (c *driftController) listingBasis(h *watchedHost) func(state.Pool) state.State {
	return func(p state.Pool) state.State {
		if p.Shared {
			return c.sharedBasis[p.Dir()]
		}
		return h.filesBasis
	}
}

// reportResolved logs and notes the end of differences that were reported.
func (c *driftController) reportResolved(gone []*difference) {
	for _, e := range gone {
		if e.reported {
			c.env.Log.Info("as it should be again", "kind", string(e.finding.Kind),
				"address", string(e.finding.Address),
				"host", string(e.finding.Host))
			c.ledger.addNote(e.finding.Address, string(e.finding.Kind), "no longer so: "+e.finding.Message)
		}
	}
}

// reportConfirmed logs and notes newly confirmed differences, and requests a repair round for them.
func (c *driftController) reportConfirmed(st state.State, now time.Time) {
	for _, e := range c.ledger.open {
		if !c.isConfirmed(e, now) {
			continue
		}
		if !e.triggered {
			e.triggered, c.needsRound, c.last.statusDirty = true, true, true
		}
		policy := drift.PolicyFor(st, e.finding.Kind, e.finding.Address)
		if e.reported || policy == state.DriftIgnore {
			continue
		}
		e.reported = true
		c.env.Log.Warn("not as recorded", "kind", string(e.finding.Kind), "address", string(e.finding.Address),
			"host", string(e.finding.Host), "found", e.finding.Message, "policy", string(policy))
		c.ledger.addNote(e.finding.Address, string(e.finding.Kind), fmt.Sprintf("%s (%s)", e.finding.Message, policy))
	}
}

// detectInventoryChange reports whether an observation has to be recorded, and if so flags that for the next round.
func (c *driftController) detectInventoryChange(st state.State, fresh []observation) bool {
	for _, obs := range fresh {
		recorded, _ := st.Hosts.Get(string(obs.address))
		o := c.seen.Hosts[obs.address]
		if !o.Reachable || recorded == nil || recorded.Claimed != o.Claimed {
			continue
		}
		if observe.HostChanged(recorded, c.env.Hosts.Name(st, obs.address), o) || st.IsNewBoot(recorded, o.Boot) ||
			recorded.Unread && !planner.Unread(st, obs.address, o) || len(planner.Refreshes(st, obs.part.Observed)) > 0 {
			c.last.inventoryDirty = true
			return true
		}
	}
	return false
}

// publishStatus publishes the drift status if it may have changed.
func (c *driftController) publishStatus() {
	if !c.last.statusDirty {
		return
	}
	c.last.statusDirty = false
	now := time.Now()
	st := c.env.Record.State()
	s := drift.Status{At: now, CutOff: c.cutOff, Waits: c.last.waits, Gaps: c.last.gaps, HasPlan: c.last.hasPlan}
	for _, e := range c.ledger.open {
		policy := drift.PolicyFor(st, e.finding.Kind, e.finding.Address)
		if policy == state.DriftIgnore || !c.isConfirmed(e, now) {
			continue
		}
		r := drift.Report{Finding: e.finding, Since: e.since, Policy: policy, Tries: c.last.tries.About(e.finding)}
		if h := c.hosts[r.Host]; h != nil && policy == state.DriftMend && now.Before(h.steadyAt) {
			r.HeldUntil = h.steadyAt
		}
		s.Reports = append(s.Reports, r)
	}
	s.Waits = slices.Concat(s.Waits, c.describeHolds(st, s.Reports))
	s.Reports = append(s.Reports, c.last.unfinished...)
	slices.SortFunc(s.Reports, drift.Compare)
	c.env.Publish(&s)
	c.opts.Meter.StatusChanged(s)
}

// describeHolds names the hosts with something to mend that haven't answered for long enough yet.
func (c *driftController) describeHolds(st state.State, reports []drift.Report) []string {
	lines := map[string]bool{}
	for _, r := range reports {
		if !r.HeldUntil.IsZero() {
			lines[fmt.Sprintf("repairs on %s wait until %s, because it has only just come back",
				c.env.Hosts.Name(st, r.Host), r.HeldUntil.UTC().Format("15:04:05 MST"))] = true
		}
	}
	return slices.Sorted(maps.Keys(lines))
}
