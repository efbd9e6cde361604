package driftcontrol

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/spec"
)

// roundState is the state that carries over from one repair round to the next.
type roundState struct {
	inventoryDirty bool // an observed inventory has to be recorded
	waits          []string
	tries          drift.AllTries
	startBy        map[spec.Address]time.Time // when guests stop waiting for their dependencies
	unfinished     []drift.Report
	gaps           []drift.Gap
	hasPlan        bool      // a round of this term has looked for gaps
	next           time.Time // when postponed work becomes due
	statusDirty    bool      // the status has to be published again
	rebalanced     time.Time // when the last rebalancing round ended
	swept          bool      // the last round was a sweep
}

// roundResult is sent to the main loop when a round ends.
type roundResult struct {
	repair     *repairResult // nil unless it was a repair round
	rebalanced bool
	swept      bool
	err        error
}

// startDueRound starts a round if one is due and none is running. An offer comes first, then housekeeping, then
// sweeps and repairs in turn, then a rebalance.
func (c *driftController) startDueRound(ctx context.Context) {
	now := time.Now()
	if c.inRound || !c.isRoundDue(now) {
		return
	}
	c.updateCutOff()
	if offer, ok := c.opts.Offers.take(now, c.recordVersion()); ok {
		c.startOfferRound(ctx, offer)
		return
	}
	if c.startHousekeeping(ctx, now) || c.startSweep(ctx, now) || !c.needsRound && c.startRebalance(ctx, now) {
		return
	}
	c.needsRound = false
	r := c.newRepairRound(now)
	c.startRound(ctx, func() roundResult {
		result, err := r.run(ctx)
		return roundResult{repair: &result, err: err}
	})
}

// startOfferRound starts a round that decides about an offer. After an error the offer is queued again, with its own
// backoff.
func (c *driftController) startOfferRound(ctx context.Context, offer Offer) {
	policy, cutOff, version := c.opts.Policy(), c.cutOff, c.recordVersion()
	c.startRound(ctx, func() roundResult {
		out, err := c.env.Actions.DecideOffer(ctx, offer, policy, cutOff, c.opts.Meter)
		as := submission{out.Waiting, out.Revision, conditions{policy, cutOff, version.gapsAt}}
		switch {
		case err != nil:
			c.opts.Offers.requeueFailed(offer, time.Now())
			c.env.Log.Warn("can't process the offered spec", "folder", offer.Folder, "error", err)
		case len(out.Refused) > 0:
			c.opts.Offers.requeueRefused(offer, version, time.Now().Add(c.opts.Interval))
		case out.Same, out.Request != "":
			c.opts.Offers.requeueInForce(offer, as)
		case out.Waiting != "":
			c.opts.Offers.requeueSubmitted(offer, as)
		}
		return roundResult{}
	})
}

// recordVersion returns the version against which offers are currently judged.
func (c *driftController) recordVersion() recordVersion {
	return recordVersion{c.revision, c.idleApprovals, c.gapsAt}
}

// startHousekeeping starts a housekeeping round if one is due, and reports whether it did. It is a separate round
// because it takes long, and the input of a repair round would be out of date afterwards.
func (c *driftController) startHousekeeping(ctx context.Context, now time.Time) bool {
	if now.Before(c.housekeepingAt) {
		return false
	}
	c.housekeepingAt = now.Add(jitter(c.opts.Housekeeping))
	if c.cutOff != "" {
		return false
	}
	c.startRound(ctx, func() roundResult {
		if err := c.env.Actions.Housekeeping(ctx); err != nil && ctx.Err() == nil {
			c.env.Log.Warn("housekeeping", "error", err)
		}
		return roundResult{}
	})
	return true
}

// nextRebalance returns when the spec's rebalance block is due, or the zero time if there is none.
func (c *driftController) nextRebalance() time.Time {
	rule := c.env.Record.State().Whole().Scheduler.Rebalance
	if rule == nil {
		return time.Time{}
	}
	return c.last.rebalanced.Add(max(time.Minute, cmp.Or(rule.Interval, spec.DefaultRebalanceInterval)))
}

// startRebalance starts a rebalancing round if one is due, and reports whether it did.
func (c *driftController) startRebalance(ctx context.Context, now time.Time) bool {
	if at := c.nextRebalance(); at.IsZero() || now.Before(at) {
		return false
	}
	c.startRound(ctx, func() roundResult {
		if err := c.env.Actions.Rebalance(ctx); err != nil && ctx.Err() == nil {
			c.env.Log.Warn("can't rebalance", "error", err)
		}
		return roundResult{rebalanced: true}
	})
	return true
}

func (c *driftController) startRound(ctx context.Context, do func() roundResult) {
	c.inRound = true
	c.workers.Go(func() {
		done := do()
		select {
		case c.results <- done:
		case <-ctx.Done():
		}
	})
}

// isRoundDue reports whether a round should start now.
func (c *driftController) isRoundDue(now time.Time) bool {
	at := c.nextRoundAt(now)
	return !at.IsZero() && !at.After(now)
}

// nextRoundAt returns when the next round is due, or the zero time if that is not known yet.
func (c *driftController) nextRoundAt(now time.Time) time.Time {
	if !c.ready {
		return time.Time{} // A new leader observes all hosts first.
	}
	if c.site.Holds() {
		return time.Time{}
	}
	at := c.housekeepingAt
	if c.needsRound || len(c.unswept) > 0 {
		at = now
	}
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(at) {
			at = t
		}
	}
	sooner(c.last.next)
	sooner(c.nextRebalance())
	if at.Before(c.notBefore) {
		at = c.notBefore
	}
	sooner(c.opts.Offers.due(now, c.recordVersion()))
	return at
}

func (c *driftController) hasObservedAll() bool {
	for _, h := range c.hosts {
		if !h.seen {
			return false
		}
	}
	return true
}

// updateCutOff decides whether this controller is cut off, which it assumes when most of its claimed hosts don't
// answer. Hosts that are fenced, gone or being serviced don't count.
func (c *driftController) updateCutOff() {
	st := c.env.Record.State()
	total, silent := 0, 0
	for address, h := range c.hosts {
		recorded, ok := st.Hosts.Get(string(address))
		if !ok || !recorded.Claimed || recorded.Gone || st.ModeOf(h.spec) == spec.ModeFenced ||
			st.Roll.StageOf(h.spec).IsOutOfService() {
			continue
		}
		total++
		if h.seen && !h.reachable && !h.slow {
			silent++
		}
	}
	reason := ""
	if total > 1 && 2*silent > total {
		reason = fmt.Sprintf("%d of %d hosts don't answer: this controller assumes that it is cut off, "+
			"and does nothing", silent, total)
	}
	switch {
	case reason != "" && c.cutOff == "":
		c.env.Log.Error("cut off", "silent", silent, "hosts", total)
		c.ledger.addNote("", "cut off: "+reason)
	case reason == "" && c.cutOff != "":
		c.env.Log.Info("no longer cut off", "hosts", total)
		c.ledger.addNote("", "cut off: no longer so")
	}
	if reason != c.cutOff {
		c.last.statusDirty, c.gapsAt = true, time.Now()
	}
	c.cutOff = reason
}

// newRepairRound gathers the input of a repair round.
func (c *driftController) newRepairRound(now time.Time) *repairRound {
	st := c.env.Record.State()
	r := &repairRound{
		env: c.env, meter: c.opts.Meter, policy: c.opts.Policy(), settings: st.Settings, now: now,
		cutOff: c.cutOff, inventoryDirty: c.last.inventoryDirty, notes: c.ledger.notes, seen: c.seen,
		startBy: c.last.startBy,
	}
	c.ledger.notes = nil
	c.last.inventoryDirty = false
	for key, e := range c.ledger.open {
		switch confirmed := c.isConfirmed(e, now); {
		case !confirmed, key.Kind == drift.Disk: // A guest can't be started without its disk.
			r.hold = append(r.hold, key.Address)
		case key.Kind == drift.Renamed && drift.PolicyOf(st.Settings, key.Kind) == state.DriftMend:
			r.renamed = append(r.renamed, e.finding)
		}
	}
	for address, h := range c.hosts {
		if now.Before(h.steadyAt) || st.FencingOf(h.spec).Stage == state.HostFencing {
			r.hold = append(r.hold, address)
		}
	}
	slices.Sort(r.hold)
	return r
}

// finishRound applies the result of a round.
func (c *driftController) finishRound(done roundResult) {
	if c.inRound, c.last.swept = false, done.swept; done.swept {
		return
	}
	c.last.statusDirty = true
	now := time.Now()
	if done.rebalanced {
		c.last.rebalanced = now
	}
	result := done.repair
	if result == nil {
		c.needsRound = true // An offer or housekeeping may have left work for a repair round.
		return
	}
	c.ledger.requeueNotes(result.unwritten)
	for kind, n := range result.approved {
		c.opts.Meter.RepairsApproved(kind, n)
	}
	for _, address := range result.changed {
		c.observeSoon(address)
	}
	c.notBefore = now.Add(max(minRest, restFactor*result.computing))
	if done.err != nil {
		c.env.Log.Warn("drift control failed", "error", done.err)
		c.needsRound = true
		c.last.inventoryDirty = c.last.inventoryDirty || result.inventoryDirty
		c.notBefore = now.Add(max(c.opts.Interval/restFactor, minRest))
		return
	}
	c.last.waits, c.last.tries, c.last.unfinished = result.waits, result.tries, result.unfinished
	c.followGaps(result, now)
	c.last.next, c.last.startBy = result.next, result.startBy
	for _, h := range c.hosts {
		if now.Before(h.steadyAt) && (c.last.next.IsZero() || h.steadyAt.Before(c.last.next)) {
			c.last.next = h.steadyAt
		}
	}
}

// followGaps takes the gaps of a round. While there are any, it asks for further rounds, because no event announces the
// end of every cause. New gaps are looked at again soon, in case they rest on an observation from before an operation.
func (c *driftController) followGaps(result *repairResult, now time.Time) {
	if !result.hasPlan {
		return
	}
	wait := c.opts.Interval
	if !drift.SameGaps(c.last.gaps, result.gaps) {
		c.gapsAt, wait = now, min(wait, 2*c.opts.Confirm)
	}
	if len(result.gaps) > 0 {
		result.retryAt(now.Add(wait))
	}
	c.last.gaps, c.last.hasPlan = result.gaps, true
}
