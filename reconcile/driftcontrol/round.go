package driftcontrol

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner"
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
}

// roundResult is sent to the main loop when a repair round ends.
type roundResult struct {
	repair *repairResult
	err    error
}

// offerHeadStart is how long repairs wait for the decision about an offer, which may make them needless. An offer can
// take far longer, if an image has to be downloaded for its digest.
const offerHeadStart = 5 * time.Second

// startDueRound starts a round if one is due and no repair round is running. An offer comes before repairs.
func (c *driftController) startDueRound(ctx context.Context) {
	now := time.Now()
	if c.inRound || !c.isRoundDue(now) {
		return
	}
	c.updateCutOff()
	if c.offerBegan.IsZero() {
		if offer, ok := c.opts.Offers.take(now, c.recordVersion()); ok {
			c.startOfferRound(ctx, offer)
			return
		}
	}
	c.needsRound, c.inRound = false, true
	r := c.newRepairRound(now)
	var done roundResult
	c.startWork(ctx, func() {
		task.Begin(ctx)
		result, err := r.run(ctx)
		task.Report(ctx, err)
		done = roundResult{repair: &result, err: err}
	}, func() { c.finishRound(done) })
}

// startOfferRound starts a round that decides about an offer. After an error the offer is queued again, with its own
// backoff.
func (c *driftController) startOfferRound(ctx context.Context, offer Offer) {
	version := c.recordVersion()
	c.offerBegan = time.Now()
	c.startWork(ctx, func() {
		judged := conditions{gapsAt: version.gapsAt}
		out, err := c.env.Actions.DecideOffer(ctx, offer, func() (planner.Policy, string) {
			judged.policy, judged.cutOff = c.opts.Policy(), c.readCutOff()
			return judged.policy, judged.cutOff
		}, c.opts.Meter)
		as := submission{out.Waiting, out.Revision, judged}
		switch {
		case errors.Is(err, ErrObsolete):
			c.env.Log.Info("an offered spec became obsolete before it was decided", "folder", offer.Folder)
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
	}, func() { c.offerBegan, c.needsRound, c.last.statusDirty = time.Time{}, true, true }) // It may have left repairs.
}

// recordVersion returns the version against which offers are currently judged.
func (c *driftController) recordVersion() recordVersion {
	return recordVersion{c.revision, c.idleApprovals, c.gapsAt}
}

// startWork calls do in a goroutine of its own. The main loop then calls finish.
func (c *driftController) startWork(ctx context.Context, do, finish func()) {
	c.workers.Go(func() {
		do()
		select {
		case c.finished <- finish:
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
	if !c.mayAct() {
		return time.Time{}
	}
	at := c.last.next
	if c.needsRound {
		at = earliest(at, now)
	}
	at = noSooner(at, c.notBefore)
	if !c.offerBegan.IsZero() {
		return noSooner(at, c.offerBegan.Add(offerHeadStart))
	}
	return earliest(at, c.opts.Offers.due(now, c.recordVersion()))
}

// mayAct reports whether rounds and chores may begin. A new leader observes all hosts first.
func (c *driftController) mayAct() bool { return c.ready && !c.site.Holds() }

// noSooner delays a time to limit. The zero time stays.
func noSooner(at, limit time.Time) time.Time {
	if !at.IsZero() && at.Before(limit) {
		return limit
	}
	return at
}

// earliest returns the earlier of two times, of which a zero one doesn't count.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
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
// answer. Hosts that are fenced, gone or being serviced don't count, nor do drained ones that are off.
func (c *driftController) updateCutOff() {
	st := c.env.Record.State()
	total, silent := 0, 0
	for address, h := range c.hosts {
		recorded, ok := st.Hosts.Get(string(address))
		if !ok || !recorded.Claimed || recorded.Gone || st.ModeOf(h.spec) == spec.ModeFenced ||
			st.Roll.StageOf(h.spec).IsOutOfService() || !h.reachable && st.IsDrained(h.spec) {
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
		c.ledger.addNote("", "cut off", reason)
	case reason == "" && c.cutOff != "":
		c.env.Log.Info("no longer cut off", "hosts", total)
		c.ledger.addNote("", "cut off", "no longer so")
	}
	if reason != c.cutOff {
		c.last.statusDirty, c.gapsAt = true, time.Now()
	}
	c.cutOff = reason
	c.sharedCutOff.Store(reason)
}

// readCutOff returns c.cutOff to any goroutine.
func (c *driftController) readCutOff() string {
	reason, _ := c.sharedCutOff.Load().(string)
	return reason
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

// finishRound applies the result of a repair round.
func (c *driftController) finishRound(done roundResult) {
	c.inRound, c.last.statusDirty = false, true
	now := time.Now()
	result := done.repair
	c.ledger.requeueNotes(result.unwritten)
	for kind, n := range result.approved {
		c.opts.Meter.RepairsApproved(kind, n)
	}
	for _, address := range result.changed {
		c.observeSoon(address)
	}
	c.notBefore = now.Add(min(max(minRest, restFactor*result.computing), maxRest))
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
