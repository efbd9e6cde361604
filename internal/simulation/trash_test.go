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

// trashedFile describes a file that was in the trash at the last check.
type trashedFile struct {
	id    string
	until time.Time
}

// rebuildOrRevert requests a rebuild of a random instance, or a revert to its previous root disk, without waiting for
// the result.
func (s *simulation) rebuildOrRevert() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	var all []*state.Instance
	for _, in := range s.newestRecord().Instances.All() {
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
	s.requests++
	approved, err := c.Approve(ctx, planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: "simulated",
		Request: fmt.Sprintf("once-%d", s.requests),
	})
	s.log("%s was asked to %s %s: stale %t, %v", m.id, action, in.Address, approved.Stale, err)
}

// purge requests immediate deletion of a random trash entry. Whatever the reply, the entry may be gone from now on.
func (s *simulation) purge() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	var all []*state.Trash
	st := s.newestRecord()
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

// checkDeletions checks that no trashed file is deleted before it expires, unless it was purged (I2). A file restored
// from the trash is exempt: it is an ordinary disk again, and a migration may delete its source copy.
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
			s.failf("I2: %s of the trash was deleted on %s, which is kept until %s",
				d.Path, d.By, kept.until.Sub(s.began))
		}
	}
	s.ledger.deletions = len(truth.Deletions)
	s.ledger.kept = map[string]trashedFile{}
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			s.ledger.kept[diskLocation(trash.Pool, trash.Host)+d.Path] = trashedFile{trash.ID, trash.Expires}
		}
	}
}

// isExpectedOldDisk reports whether a violation is only a guest running on an older disk after a revert or an undone
// rebuild.
func (s *simulation) isExpectedOldDisk(v sim.Violation) bool {
	return v.Kind == sim.OldDisk && s.wasReverted(v.UUID)
}

// wasReverted reports whether the record has an operation that returns a guest to an older disk: a revert, or an undone
// rebuild, whose guest may have run on the new disk while its host was silent.
func (s *simulation) wasReverted(uuid string) bool {
	st := s.newestRecord()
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
