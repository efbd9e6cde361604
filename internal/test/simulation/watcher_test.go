package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// save puts the host stack's spec into the folder that all members watch, if they watch one.
func (s *simulation) save() {
	if !s.isWatched {
		return
	}
	s.saved = &driftcontrol.Offer{
		Spec: s.workload.parts()[0], By: "watcher", Folder: "/srv/fleet", Saved: time.Now(),
		Done: func(d driftcontrol.Decision, err error) {
			s.log("the watcher decides: revision %d, %d refusals, waiting %q, %v", d.Revision, len(d.Refused), d.Waiting, err)
		},
	}
	for _, m := range s.members {
		m.offers.Put(*s.saved)
	}
}

// stopWatching leaves further edits to applies.
func (s *simulation) stopWatching() {
	s.isWatched, s.saved = false, nil
	for _, m := range s.members {
		m.offers.Clear()
	}
}

// publish brings an edit of the workload to the cluster. With a watcher, half of the edits are only saved.
func (s *simulation) publish(timeout time.Duration) {
	if !s.isWatched || s.random.IntN(2) == 0 {
		s.apply(timeout, plan.Options{AllowPartial: true})
		return
	}
	s.followLegacyGuests()
	s.save()
	s.counts.Saves++
	time.Sleep(timeout)
	if s.random.IntN(2) == 0 {
		s.approvePending()
	}
}

// approvePending approves a plan that waits, as novaplan approve does.
func (s *simulation) approvePending() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	st := c.State()
	pending := pickFrom(s, st.Plans.All(), func(*state.PendingPlan) bool { return true })
	if pending == nil {
		return
	}
	wanted, err := st.SpecOf(&pending.Manifest)
	if err != nil {
		s.failf("I3: the spec of pending plan %s is lost: %v", pending.ID, err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	plan, _, err := c.Plan(ctx, wanted, plan.Options{})
	var approved planner.Approved
	if err == nil {
		s.requests++
		approved, err = c.Approve(ctx, planner.Approval{
			Spec: wanted, Base: plan.Base, Digest: plan.Digest, By: byOperator, Pending: pending.ID,
			Request: fmt.Sprintf("approve-%d", s.requests),
		})
	}
	s.log("%s was asked to approve plan %s: stale %t, %v", m.id, pending.ID, approved.Stale, err)
}
