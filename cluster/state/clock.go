package state

import (
	"fmt"
	"slices"
	"time"
)

// advance moves Index, Term and the replicated clock to an entry, and records clock jumps.
//
// The replicated clock stands still while a proposer's clock is slightly behind. If the proposer is more than
// MaxClockJump behind, the clock is turned back. Either that proposer or the previous one is wrong; the case that it
// was this one is handled when the clock returns to the time that it was turned back from.
func (st *State) advance(e Entry) {
	st.Index, st.Term = e.Index, e.Term
	at := e.At.UTC().Round(0)
	turned := st.IsAheadOf(at)
	forth := false
	if !turned {
		forth = st.dropReachedTimes(at)
	}
	switch {
	case turned:
		st.TurnedFrom = append(slices.Clip(st.TurnedFrom), st.Time)
		st.Time = at
	case at.After(st.Time):
		st.Time = at
	}
	if !(e.ClockStepped || turned || forth) || st.ClockJump.Equal(st.Time) {
		return
	}
	st.ClockJump = st.Time
	t := transition{State: *st, entry: e}
	switch {
	case turned:
		t.clampFutureTimes()
		t.State = t.Reindex()
		t.Sessions = Map[*Session]{} // they would last too long, and expired ones would be valid again
	case forth:
		t.restartAllRetention()
	}
	t.addEvent(Event{
		Kind: "clock", Message: fmt.Sprintf("a clock jumped by more than %s; nothing in the trash is deleted for %s",
			MaxClockJump, purgeDelayAfterJump),
	})
	*st = t.State
}

// IsAheadOf reports whether an entry of that time would turn the replicated clock back.
func (st State) IsAheadOf(at time.Time) bool {
	return at.Before(st.Time.Add(-MaxClockJump))
}

// PurgesResume returns when expired disks are deleted again after the last jump of a clock. It is zero if none jumped.
func (st State) PurgesResume() time.Time {
	if st.ClockJump.IsZero() {
		return time.Time{}
	}
	return st.ClockJump.Add(purgeDelayAfterJump)
}

// dropReachedTimes removes from TurnedFrom the times that at has reached, and reports whether there were any.
func (st *State) dropReachedTimes(at time.Time) bool {
	ahead := slices.DeleteFunc(slices.Clone(st.TurnedFrom), func(from time.Time) bool {
		return !at.Before(from.Add(-MaxClockJump))
	})
	if len(ahead) == len(st.TurnedFrom) {
		return false
	}
	st.TurnedFrom = ahead
	if len(ahead) == 0 {
		st.TurnedFrom = nil
	}
	return true
}

// restartAllRetention restarts every retention period and sets the time of the revisions in force to now, because a
// clock that was behind has backdated them.
func (t *transition) restartAllRetention() {
	t.restartRetention(func(*time.Time) bool { return true })
	heads := t.Heads()
	t.Revisions = rebuildMap(t.Revisions, func(rev *Revision) string {
		if rev.Number == heads[rev.TenantName()] {
			rev.At = t.Time
		}
		return revisionKey(rev.Number)
	})
}

// clampFutureTimes resets to now every timestamp that decisions depend on and that lies in the future.
func (t *transition) clampFutureTimes() {
	t.restartRetention(func(at *time.Time) bool { return at.After(t.Time) })
	past := t.clampToNow
	t.Operations = editAll(t.Operations, func(op *Operation) { past(&op.Approved, &op.Started, &op.Ended) })
	if t.Level >= levelTeams { // Request.Caused compares these times with those of the operations.
		t.Requests = editAll(t.Requests, func(r *Request) { past(&r.At) })
	}
	t.Revisions = editAll(t.Revisions, func(r *Revision) { past(&r.At) })
	t.Snapshots = editAll(t.Snapshots, func(s *DiskSnapshot) { past(&s.At) })
	t.Backups = editAll(t.Backups, func(b *Backup) { past(&b.At, &b.Checked, &b.Tried) })
	t.Unfinished = editAll(t.Unfinished, func(u *UnfinishedBackup) { past(&u.At) })
	t.Replicas = editAll(t.Replicas, func(r *Replica) {
		past(&r.Since)
		editCopy(&r.Copy, func(c *ReplicaCopy) { past(&c.At) })
	})
	if t.Level >= levelFailover {
		t.clampDueDates()
	}
}

func (t *transition) clampToNow(times ...*time.Time) {
	for _, at := range times {
		if at.After(t.Time) {
			*at = t.Time
		}
	}
}

// clampDueDates is the part of clampFutureTimes that needs levelFailover. A term that began in the future keeps its
// length.
func (t *transition) clampDueDates() {
	past := t.clampToNow
	restart := func(begins, ends *time.Time) {
		if ahead := begins.Sub(t.Time); ahead > 0 && !ends.IsZero() {
			*ends = ends.Add(-ahead)
		}
		past(begins)
	}
	guest := func(in *Instance) {
		past(&in.CreatedAt)
		editCopy(&in.FirstBoot, func(boot *FirstBoot) { past(&boot.Rebuilt) })
	}
	t.Instances = editAll(t.Instances, guest)
	t.Volumes = editAll(t.Volumes, func(v *Volume) { past(&v.CreatedAt) })
	t.Shelved = editAll(t.Shelved, func(s *Shelved) { past(&s.At); guest(&s.Instance) })
	t.Trash = editAll(t.Trash, func(trash *Trash) {
		editCopy(&trash.Was, guest)
		editCopy(&trash.Volume, func(v *Volume) { past(&v.CreatedAt) })
	})
	t.Hosts = editAll(t.Hosts, func(h *Host) { editCopy(&h.Fencing, func(f *Fencing) { past(&f.Since) }) })
	t.Placements = editAll(t.Placements, func(p *Placement) { past(&p.At) })
	t.Firmware = editAll(t.Firmware, func(f *Firmware) { past(&f.At, &f.Variables.LastSeen, &f.TPM.LastSeen) })
	t.Objects = editAll(t.Objects, func(o *Object) { past(&o.Created, &o.Updated) })
	t.Replicas = editAll(t.Replicas, func(r *Replica) {
		editCopy(&r.Copy, func(c *ReplicaCopy) {
			c.Disks = slices.Clone(c.Disks)
			for i := range c.Disks {
				past(&c.Disks[i].Compared, &c.Disks[i].Comparing.Since)
			}
		})
	})
	// The present time may be the wrong one, and would then end all tokens for good. One that lasts too long can be deleted.
	t.Tokens = editAll(t.Tokens, func(token *Token) { past(&token.Used, &token.Tracked) })
	t.JoinTokens = editAll(t.JoinTokens, func(token *JoinToken) { restart(&token.Created, &token.Expires) })
	editCopy(&t.Site, func(s *Site) { restart(&s.Since, &s.Deadline) })
	editCopy(&t.Roll, func(r *Roll) { past(&r.Began) })
}

// clampEarlierJumps mends what a jump has left in the future before the record rises to levelFailover.
func (t *transition) clampEarlierJumps(level uint32) {
	if t.Level < levelFailover && level >= levelFailover && len(t.TurnedFrom) > 0 {
		t.clampDueDates()
		t.State = t.Reindex()
	}
}

// editAll returns a map with an edited copy of each value.
func editAll[V any](m Map[*V], edit func(*V)) Map[*V] {
	return m.Edit(func(put func(string, *V), _ func(string)) {
		for key, v := range m.All() {
			editCopy(&v, edit)
			put(key, v)
		}
	})
}

// editCopy replaces a pointer by one to an edited copy, unless it is nil.
func editCopy[V any](v **V, edit func(*V)) {
	if *v != nil {
		*v = new(**v)
		edit(*v)
	}
}

// restartRetention restarts the retention periods of trash, cached images and disks kept by a resize, if which selects
// their start time.
func (t *transition) restartRetention(which func(*time.Time) bool) {
	t.Trash = rebuildMap(t.Trash, func(trash *Trash) string {
		if which(&trash.At) {
			trash.At, trash.Expires = t.Time, t.Time.Add(trash.Expires.Sub(trash.At))
		}
		return trash.ID
	})
	t.Images = rebuildMap(t.Images, func(c *CachedImage) string {
		if which(&c.UsedAt) {
			c.UsedAt = t.Time
		}
		return c.Key()
	})
	t.Instances = rebuildMap(t.Instances, func(in *Instance) string {
		if in.Kept != nil && which(&in.Kept.At) {
			kept := *in.Kept
			kept.At, in.Kept = t.Time, &kept
		}
		return string(in.Address)
	})
}
