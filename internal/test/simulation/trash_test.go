package simulation

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// trashedFile describes a file that was in the trash at the last check.
type trashedFile struct {
	id    string
	until time.Time
}

// rebuildOrRevert requests a rebuild of a random instance, or a revert to its previous root disk, without waiting for
// the result.
func (s *simulation) rebuildOrRevert() {
	s.askOfAny(planner.Ask{Action: pick(s, []planner.AskAction{planner.AskRebuild, planner.AskRevert, planner.AskRevert})},
		nil)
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
	s.noteTrash(st) // The entry may be new.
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
			for _, id := range op.RevertedTrash() {
				came[id] = true
			}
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
			// A late deletion may hit a config drive, or a copy that an operation failed to delete. Neither has writes.
			if d.Role != string(hypervisor.DiskConfig) && !s.wasDeletionSent(d.Path, trash.At) {
				s.ledger.kept[s.locate(trash.PoolOf(d), trash.Host)+d.Path] = trashedFile{trash.ID, trash.Expires}
			}
		}
	}
}
