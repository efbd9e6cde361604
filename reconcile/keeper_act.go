package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/spec"
)

// keeperName is who approves what is mended.
const keeperName = "controller"

// roundState is the state that carries over from one repair round to the next.
type roundState struct {
	inventoryDirty bool // an observed inventory has to be recorded
	waits          []string
	tries          drift.AllTries
	unfinished     []drift.Report
	next           time.Time // when postponed work becomes due
	statusDirty    bool      // the status has to be published again
}

// roundResult is sent to the main loop when a round ends.
type roundResult struct {
	repair *repairResult // nil unless it was a repair round
	err    error
}

// startDueRound starts a round if one is due and none is running. An offer comes first, then housekeeping, then
// repairs.
func (k *driftController) startDueRound(ctx context.Context) {
	now := time.Now()
	if k.inRound || !k.isRoundDue(now) {
		return
	}
	k.updateCutOff()
	if offer, ok := k.opts.Offers.take(now, k.recordVersion()); ok {
		k.startOfferRound(ctx, offer)
		return
	}
	if k.startHousekeeping(ctx, now) {
		return
	}
	k.needsRound = false
	m := k.newRepairRound(now)
	k.startRound(ctx, func() roundResult {
		result, err := m.run(ctx)
		return roundResult{repair: &result, err: err}
	})
}

// startOfferRound starts a round that decides about an offer. After an error the offer is queued again, with its own
// backoff.
func (k *driftController) startOfferRound(ctx context.Context, offer Offer) {
	policy, cutOff, version := k.opts.Policy(), k.cutOff, k.recordVersion()
	k.startRound(ctx, func() roundResult {
		out, err := k.c.decideOffer(ctx, offer, policy, cutOff, k.opts.Meter)
		switch {
		case err != nil:
			k.opts.Offers.requeueFailed(offer, time.Now())
			k.c.log.Warn("can't deal with what was offered", "folder", offer.Folder, "error", err)
		case len(out.Refused) > 0:
			k.opts.Offers.requeueRefused(offer, version)
		case out.Waiting != "":
			k.opts.Offers.requeueSubmitted(offer, submission{plan: out.Waiting, revision: out.Revision, policy: policy})
		}
		return roundResult{}
	})
}

// recordVersion returns the version against which offers are currently judged.
func (k *driftController) recordVersion() recordVersion {
	return recordVersion{k.revision, k.idleApprovals}
}

// startHousekeeping starts a housekeeping round if one is due, and reports whether it did. It is a separate round
// because it takes long, and the input of a repair round would be out of date afterwards.
func (k *driftController) startHousekeeping(ctx context.Context, now time.Time) bool {
	if now.Before(k.housekeepingAt) {
		return false
	}
	k.housekeepingAt = now.Add(jitter(k.opts.Housekeeping))
	if k.cutOff != "" {
		return false
	}
	k.startRound(ctx, func() roundResult {
		if err := k.c.Housekeeping(ctx); err != nil && ctx.Err() == nil {
			k.c.log.Warn("housekeeping", "error", err)
		}
		return roundResult{}
	})
	return true
}

func (k *driftController) startRound(ctx context.Context, do func() roundResult) {
	k.inRound = true
	k.workers.Go(func() {
		a := do()
		select {
		case k.results <- a:
		case <-ctx.Done():
		}
	})
}

// isRoundDue reports whether a round should start now.
func (k *driftController) isRoundDue(now time.Time) bool {
	at := k.nextRoundAt(now)
	return !at.IsZero() && !at.After(now)
}

// nextRoundAt returns when the next round is due, or the zero time if that is not known yet.
func (k *driftController) nextRoundAt(now time.Time) time.Time {
	if !k.ready {
		return time.Time{} // A new leader observes all hosts first.
	}
	at := k.housekeepingAt
	if k.needsRound {
		at = now
	}
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(at) {
			at = t
		}
	}
	sooner(k.last.next)
	if at.Before(k.notBefore) {
		at = k.notBefore
	}
	sooner(k.opts.Offers.due(now, k.recordVersion()))
	return at
}

func (k *driftController) hasObservedAll() bool {
	for _, h := range k.hosts {
		if !h.seen {
			return false
		}
	}
	return true
}

// updateCutOff decides whether this controller is cut off, which it assumes when most of its claimed hosts don't
// answer. Hosts that are fenced or gone don't count.
func (k *driftController) updateCutOff() {
	st := k.c.rec.State()
	total, silent := 0, 0
	for address, h := range k.hosts {
		recorded, ok := st.Hosts.Get(string(address))
		if !ok || !recorded.Claimed || recorded.Gone || h.spec.Mode == spec.ModeFenced {
			continue
		}
		total++
		if h.seen && !h.reachable {
			silent++
		}
	}
	reason := ""
	if total > 1 && 2*silent > total {
		reason = fmt.Sprintf("%d of %d hosts don't answer: this controller is taken to be the one that is cut off, "+
			"and does nothing", silent, total)
	}
	switch {
	case reason != "" && k.cutOff == "":
		k.c.log.Error("cut off", "silent", silent, "hosts", total)
		k.ledger.addNote("", "cut off: "+reason)
	case reason == "" && k.cutOff != "":
		k.c.log.Info("no longer cut off", "hosts", total)
		k.ledger.addNote("", "cut off: no longer so")
	}
	if reason != k.cutOff {
		k.last.statusDirty = true
	}
	k.cutOff = reason
}

// newRepairRound gathers the input of a repair round.
func (k *driftController) newRepairRound(now time.Time) *repairRound {
	st := k.c.rec.State()
	m := &repairRound{
		c: k.c, meter: k.opts.Meter, policy: k.opts.Policy(), settings: st.Settings, now: now, cutOff: k.cutOff,
		inventoryDirty: k.last.inventoryDirty,
		notes:          k.ledger.notes, seen: k.seen,
	}
	k.ledger.notes = nil
	k.last.inventoryDirty = false
	for key, e := range k.ledger.open {
		switch confirmed := k.isConfirmed(e, now); {
		case !confirmed, key.Kind == drift.Disk: // A guest can't be started without its disk.
			m.hold = append(m.hold, key.Address)
		case key.Kind == drift.Renamed && drift.PolicyOf(st.Settings, key.Kind) == state.DriftMend:
			m.renamed = append(m.renamed, e.finding)
		}
	}
	for address, h := range k.hosts {
		if now.Before(h.steadyAt) {
			m.hold = append(m.hold, address)
		}
	}
	slices.Sort(m.hold)
	return m
}

// finishRound applies the result of a round.
func (k *driftController) finishRound(a roundResult) {
	k.inRound = false
	k.last.statusDirty = true
	now := time.Now()
	result := a.repair
	if result == nil {
		k.needsRound = true // An offer or housekeeping may have left work for a repair round.
		return
	}
	k.ledger.requeueNotes(result.unwritten)
	for kind, n := range result.approved {
		k.opts.Meter.Mending(kind, n)
	}
	for _, address := range result.changed {
		k.observeSoon(address)
	}
	k.notBefore = now.Add(max(minRest, restFactor*result.computing))
	if a.err != nil {
		k.c.log.Warn("can't keep the fleet", "error", a.err)
		k.needsRound = true
		k.last.inventoryDirty = k.last.inventoryDirty || result.inventoryDirty
		k.notBefore = now.Add(max(k.opts.Interval/restFactor, minRest))
		return
	}
	k.last.waits, k.last.tries, k.last.unfinished = result.waits, result.tries, result.unfinished
	k.last.next = result.next
	for _, h := range k.hosts {
		if now.Before(h.steadyAt) && (k.last.next.IsZero() || h.steadyAt.Before(k.last.next)) {
			k.last.next = h.steadyAt
		}
	}
}
