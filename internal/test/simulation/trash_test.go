package simulation

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// trashedFile describes a file that was in the trash at the last check.
type trashedFile struct {
	id           string
	since, until time.Time
}

func newTrashedFile(trash *state.Trash) trashedFile {
	return trashedFile{trash.ID, trash.At, trash.Expires}
}

// cameBack reports whether a revert or an undelete had taken the file out of the trash by some time. An undelete from
// before the entry was made doesn't count, because each termination of an instance makes an entry with the same ID.
func (f trashedFile) cameBack(st state.State, by time.Time) bool {
	for _, op := range st.Operations.All() {
		if op.Phase == state.Done && op.Ended.After(f.since) && !op.Ended.After(by) &&
			slices.Contains(returnedTrash(st, op), f.id) {
			return true
		}
	}
	return false
}

// returnedTrash returns the IDs of the entries that an operation has taken out of the trash. An operation that has
// ended has no Build, so only the instance at its address tells which one it has undeleted.
func returnedTrash(st state.State, op *state.Operation) []string {
	switch in, exists := st.Instances.Get(string(op.Instance)); {
	case op.Kind == state.Rebuilt:
		return op.RevertedTrash()
	case op.Kind == state.Undelete && op.Volume != nil:
		return []string{op.Volume.UUID}
	case op.Kind == state.Undelete && exists:
		return []string{in.UUID}
	}
	return nil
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
	for _, d := range truth.Deletions[s.ledger.deletions:] {
		kept, was := s.ledger.kept[d.Host+":"+d.Path]
		if was && d.At.Before(kept.until) && !s.ledger.purged[kept.id] && !kept.cameBack(st, d.At) {
			s.failf("I2: %s of the trash was deleted on %s, which is kept until %s",
				d.Path, d.By, kept.until.Sub(s.began))
		}
	}
	s.ledger.deletions = len(truth.Deletions)
	earlier := s.ledger.kept
	s.ledger.kept = map[string]trashedFile{}
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			at, since := s.locate(trash.PoolOf(d), trash.Host)+d.Path, trash.At
			if was := earlier[at]; was.id == trash.ID && was.until.Before(time.Now()) && trash.Expires.After(was.until) {
				s.ledger.renewed[trash.ID] = time.Now() // Its deletion may be on its way, and rightly so.
			}
			if s.ledger.renewed[trash.ID].After(since) {
				since = s.ledger.renewed[trash.ID]
			}
			// A late deletion may hit a config drive, or a copy that an operation failed to delete. Neither has writes.
			// Nor has a temporary copy, which a later run of its operation may get to delete after all.
			if d.Role != string(hypervisor.DiskConfig) && d.Role != "scratch" && !s.wasDeletionSent(d.Path, since) {
				s.ledger.kept[at] = newTrashedFile(trash)
			}
		}
	}
}

// TestEarlyDeletionIsChecked checks that a file which was in the trash at the last check may be deleted before its time
// only after an operation has brought it back.
func TestEarlyDeletionIsChecked(t *testing.T) {
	at := func(minute time.Duration) time.Time { return time.Time{}.Add(minute * time.Minute) }
	returnsOf := func(id string) map[string]state.Operation {
		return map[string]state.Operation{
			"undelete":           {Action: state.Create, Kind: state.Undelete, Instance: "instance.a"},
			"undelete of volume": {Action: state.CreateVolume, Kind: state.Undelete, Volume: &state.Volume{UUID: id}},
			"revert":             {Action: state.Revert, Kind: state.Rebuilt, Trash: id},
		}
	}
	trash := &state.Trash{
		ID: "a", Host: "host.kvm1", Disks: []state.Disk{{Path: "/srv/a", Role: "root"}}, At: at(10), Expires: at(30),
	}
	deleted := sim.Truth{Deletions: []sim.Deletion{{At: at(20), Host: "kvm1", Path: "/srv/a"}}}
	for name, c := range map[string]struct {
		entry  string
		phase  state.Phase
		ended  time.Time
		broken bool
	}{
		"has brought it back":          {"a", state.Done, at(15), false},
		"was of another entry":         {"b", state.Done, at(15), true},
		"still runs":                   {"a", state.Running, time.Time{}, true},
		"has failed":                   {"a", state.Failed, at(15), true},
		"ended after the deletion":     {"a", state.Done, at(25), true},
		"ended before it was given up": {"a", state.Done, at(5), true},
	} {
		for kind, op := range returnsOf(c.entry) {
			s := &simulation{ledger: newLedger(), workload: newWorkload()}
			var before, after state.State
			before.Trash = before.Trash.With(trash.ID, trash)
			s.checkDeletions(sim.Truth{}, before)
			op.Phase, op.Ended = c.phase, c.ended
			after.Instances = after.Instances.With("instance.a", &state.Instance{UUID: c.entry})
			after.Operations = after.Operations.With("1-1", &op)
			if s.checkDeletions(deleted, after); s.failed() != c.broken {
				t.Errorf("the %s %s: the findings are %q", kind, name, s.findings)
			}
		}
	}
}
