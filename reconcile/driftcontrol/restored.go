package driftcontrol

import (
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// followRestoration judges the repairs and the offer again after a takeover, and when the hold of a stack has ended.
func (c *driftController) followRestoration(now *state.Restoration) {
	if c.restoration.NeedsTakeover() && !now.NeedsTakeover() { // The differences so far are those of the archive.
		for _, address := range slices.Sorted(maps.Keys(c.hosts)) {
			c.hosts[address].fullDue = time.Time{}
			c.observeSoon(address)
		}
	}
	if now != c.restoration {
		c.restoration, c.needsRound = now, true
		c.opts.Offers.judgeAgain()
	}
}

// outlastsHold reports whether a plan has operations, and all of them may run although their stacks are held.
func outlastsHold(st state.State, plan *plan.Plan) bool {
	for i := range plan.Operations {
		if !planner.OutlastsHold(st, &plan.Operations[i]) {
			return false
		}
	}
	return len(plan.Operations) > 0
}

// heldStops returns the guests of held stacks that have a recorded stop. No backup is planned for them, because holding
// that back would hold back their stop too.
func heldStops(st state.State) (guests []spec.Address) {
	for _, in := range st.RecordedStops() {
		if st.IsHeld(in.Address.Tenant()) {
			guests = append(guests, in.Address)
		}
	}
	return guests
}

// judgeAgain makes the queued offer due, whatever was decided about it.
func (q *SpecQueue) judgeAgain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.submitted, q.refusedAt, q.notBefore = nil, nil, time.Time{}
}
