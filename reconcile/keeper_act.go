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

// round is what the last round of acting came to.
type round struct {
	inventory  bool // hosts have something that the record should know
	waits      []string
	tries      drift.AllTries
	unfinished []drift.Report
	next       time.Time // when something that waits may be tried
	stale      bool      // the standing has to be published
}

// action is what one round of acting came to, as its goroutine tells it.
type action struct {
	mended *mended // nil: it was about something else
	err    error
}

// act begins a round of acting when there is reason to, one at a time: an offer first, then housekeeping, then what is
// to be mended.
func (k *keeper) act(ctx context.Context) {
	now := time.Now()
	if k.acting || !k.actDue(now) {
		return
	}
	k.judgeReach()
	if offer, ok := k.how.Offers.take(now, k.beside()); ok {
		k.takeUp(ctx, offer)
		return
	}
	if k.tidy(ctx, now) {
		return
	}
	k.recall = false
	m := k.mending(now)
	k.begin(ctx, func() action {
		result, err := m.run(ctx)
		return action{mended: &result, err: err}
	})
}

// takeUp begins a round about an offer. One that fails is offered again, after a pause of its own.
func (k *keeper) takeUp(ctx context.Context, offer Offer) {
	policy, cutOff, beside := k.how.Policy(), k.cutOff, k.beside()
	k.begin(ctx, func() action {
		out, err := k.c.offer(ctx, offer, policy, cutOff, k.how.Meter)
		switch {
		case err != nil:
			k.how.Offers.giveBack(offer, time.Now())
			k.c.log.Warn("can't deal with what was offered", "folder", offer.Folder, "error", err)
		case len(out.Refused) > 0:
			k.how.Offers.refused(offer, beside)
		case out.Waiting != "":
			k.how.Offers.waits(offer, submission{plan: out.Waiting, revision: out.Revision, policy: policy})
		}
		return action{}
	})
}

// beside is what offers are judged beside now.
func (k *keeper) beside() circumstances { return circumstances{k.revision, k.settled} }

// tidy begins a round of housekeeping when one is due. It is a round of its own: it takes long, and what is to be
// mended is gathered after it.
func (k *keeper) tidy(ctx context.Context, now time.Time) bool {
	if now.Before(k.tidied) {
		return false
	}
	k.tidied = now.Add(jitter(k.how.Housekeeping))
	if k.cutOff != "" {
		return false
	}
	k.begin(ctx, func() action {
		if err := k.c.Housekeeping(ctx); err != nil && ctx.Err() == nil {
			k.c.log.Warn("housekeeping", "error", err)
		}
		return action{}
	})
	return true
}

func (k *keeper) begin(ctx context.Context, do func() action) {
	k.acting = true
	k.workers.Go(func() {
		a := do()
		select {
		case k.acted <- a:
		case <-ctx.Done():
		}
	})
}

// actDue reports whether there is reason to act now.
func (k *keeper) actDue(now time.Time) bool {
	at := k.actAt(now)
	return !at.IsZero() && !at.After(now)
}

// actAt returns when there is reason to act; zero: none is known.
func (k *keeper) actAt(now time.Time) time.Time {
	if !k.ready {
		return time.Time{} // a new leader looks at everything first
	}
	at := k.tidied
	if k.recall {
		at = now
	}
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(at) {
			at = t
		}
	}
	sooner(k.round.next)
	if at.Before(k.notYet) {
		at = k.notYet
	}
	sooner(k.how.Offers.due(now, k.beside()))
	return at
}

func (k *keeper) allSeen() bool {
	for _, h := range k.hosts {
		if !h.seen {
			return false
		}
	}
	return true
}

// judgeReach decides whether we are cut off: most of the hosts that we work with don't answer. Those that somebody
// knows to be off are fenced, and don't count.
func (k *keeper) judgeReach() {
	st := k.c.rec.State()
	total, silent := 0, 0
	for address, h := range k.hosts {
		recorded, ok := st.Hosts.Get(string(address))
		if !ok || !recorded.Claimed || recorded.Gone || h.spec.Mode == spec.ModeFenced {
			continue
		}
		total++
		if h.seen && !h.reached {
			silent++
		}
	}
	why := ""
	if total > 1 && 2*silent > total {
		why = fmt.Sprintf("%d of %d hosts don't answer: this controller is taken to be the one that is cut off, "+
			"and does nothing", silent, total)
	}
	switch {
	case why != "" && k.cutOff == "":
		k.c.log.Error("cut off", "silent", silent, "hosts", total)
		k.ledger.tell("", "cut off: "+why)
	case why == "" && k.cutOff != "":
		k.c.log.Info("no longer cut off", "hosts", total)
		k.ledger.tell("", "cut off: no longer so")
	}
	if why != k.cutOff {
		k.round.stale = true
	}
	k.cutOff = why
}

// mending gathers what a round needs.
func (k *keeper) mending(now time.Time) *mending {
	st := k.c.rec.State()
	m := &mending{
		c: k.c, meter: k.how.Meter, policy: k.how.Policy(), settings: st.Settings, now: now, cutOff: k.cutOff,
		inventory: k.round.inventory,
		news:      k.ledger.news, seen: k.seen,
	}
	k.ledger.news = nil
	k.round.inventory = false
	for key, e := range k.ledger.open {
		switch confirmed := k.confirmed(e, now); {
		case !confirmed, key.Kind == drift.Disk: // a guest without its disk can't be started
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

// conclude takes in what a round came to.
func (k *keeper) conclude(a action) {
	k.acting = false
	k.round.stale = true
	now := time.Now()
	result := a.mended
	if result == nil {
		k.recall = true // it may have left something to mend
		return
	}
	k.ledger.giveBack(result.untold)
	for kind, n := range result.approved {
		k.how.Meter.Mending(kind, n)
	}
	for _, address := range result.changed {
		k.touch(address)
	}
	k.notYet = now.Add(max(restLeast, restShare*result.computing))
	if a.err != nil {
		k.c.log.Warn("can't keep the fleet", "error", a.err)
		k.recall = true
		k.round.inventory = k.round.inventory || result.inventory
		k.notYet = now.Add(max(k.how.Interval/restShare, restLeast))
		return
	}
	k.round.waits, k.round.tries, k.round.unfinished = result.waits, result.tries, result.unfinished
	k.round.next = result.next
	for _, h := range k.hosts {
		if now.Before(h.steadyAt) && (k.round.next.IsZero() || h.steadyAt.Before(k.round.next)) {
			k.round.next = h.steadyAt
		}
	}
}
