package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// waste is what the simulation remembers of a file that was in the trash at the last check.
type waste struct {
	id    string
	until time.Time
}

// exchange has a guest rebuilt, or brings back the root disk from before, as somebody at a terminal would. It doesn't
// wait for it.
func (s *simulation) exchange() {
	m, c := s.asked()
	if c == nil {
		return
	}
	var all []*state.Instance
	for _, in := range s.newest().Instances.All() {
		all = append(all, in)
	}
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	in := all[s.random.IntN(len(all))]
	action := []planner.AskAction{planner.AskRebuild, planner.AskRevert, planner.AskRevert}[s.random.IntN(3)]
	opts := planner.Options{Asks: []planner.Ask{{Action: action, Instance: in.Address}}}
	plan, _, err := c.Plan(ctx, nil, opts)
	if err != nil || len(plan.Operations) == 0 || plan.Blocked() != nil {
		return
	}
	s.asks++
	approved, err := c.Approve(ctx, planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: "simulated", Request: fmt.Sprintf("once-%d", s.asks),
	})
	s.log("%s was asked to %s %s: stale %t, %v", m.id, action, in.Address, approved.Stale, err)
}

// purge has something in the trash deleted at once. Whatever the answer is, it may be gone from now on.
func (s *simulation) purge() {
	m, c := s.asked()
	if c == nil {
		return
	}
	var all []*state.Trash
	st := s.newest()
	for _, trash := range st.Trash.All() {
		all = append(all, trash)
	}
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	one := all[s.random.IntN(len(all))]
	s.ledger.purged[one.ID] = true
	if one.ID == one.UUID {
		s.ledger.purged[one.UUID] = true
	}
	done, err := c.EmptyTrash(ctx, planner.PurgeRequest{Trash: []string{one.ID}, Confirmed: st.Fleet, By: "simulated"})
	s.log("%s was asked to purge %s of %s: %+v, %v", m.id, one.ID, one.Instance, done, err)
}

// checkDeletions: nothing that was in the trash is deleted before its time, unless somebody said so (I2). What came
// back since is somebody's disk again, which a migration may leave behind.
func (s *simulation) checkDeletions(truth sim.Truth, st state.State) {
	came := map[string]bool{}
	for _, op := range st.Operations.All() {
		if op.Kind == state.Rebuilt {
			came[op.Trash] = true
		}
	}
	for _, d := range truth.Deletions[s.ledger.deletions:] {
		kept, was := s.ledger.kept[d.Host+":"+d.Path]
		if was && d.At.Before(kept.until) && !s.ledger.purged[kept.id] && !came[kept.id] {
			s.broken("I2: %s of the trash was deleted on %s, which is kept until %s",
				d.Path, d.By, kept.until.Sub(s.began))
		}
	}
	s.ledger.deletions = len(truth.Deletions)
	s.ledger.kept = map[string]waste{}
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			s.ledger.kept[place(trash.Pool, trash.Host)+d.Path] = waste{trash.ID, trash.Expires}
		}
	}
}

// wentBack reports whether a guest runs on an older disk because somebody wanted that, or because that came to nothing.
func (s *simulation) wentBack(v sim.Violation) bool {
	return v.Kind == sim.OldDisk && s.exchanged(v.UUID)
}

// exchanged reports whether the record has an operation that takes a guest back to an older disk: one that was asked
// to, or a rebuild that is undone, whose guest may have run on its new disk for as long as its host was silent.
func (s *simulation) exchanged(uuid string) bool {
	st := s.newest()
	for _, op := range st.Operations.All() {
		in, ok := st.Instances.Get(string(op.Instance))
		undone := op.Action == state.Rebuild && slices.ContainsFunc(op.Steps, func(step string) bool {
			return strings.HasPrefix(step, operation.UndoingStep)
		})
		if (op.Kind == state.Rebuilt || undone) && ok && in.UUID == uuid {
			return true
		}
	}
	return false
}
