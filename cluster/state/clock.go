package state

import (
	"fmt"
	"slices"
	"time"
)

// advance moves the replicated clock and notes jumps of the proposers' clocks. It stands still while a clock is a
// little behind. A proposer that is more than MaxClockJump behind is believed: the one before was wrong then, or this
// one is, which shows when the time comes again that the clock was turned back from.
func (st *State) advance(e Entry) {
	st.Index, st.Term = e.Index, e.Term
	at := e.At.UTC().Round(0)
	back := !st.Time.IsZero() && at.Before(st.Time.Add(-MaxClockJump))
	turned := back && st.Level >= LevelLifecycle
	forth := false
	if !turned {
		forth = st.reached(at)
	}
	switch {
	case turned:
		st.TurnedFrom = append(slices.Clip(st.TurnedFrom), st.Time)
		st.Time = at
	case at.After(st.Time):
		st.Time = at
	}
	if !(e.ClockStepped || back || forth) || st.ClockJump.Equal(st.Time) {
		return
	}
	st.ClockJump = st.Time
	t := transition{State: *st, entry: e}
	switch {
	case turned:
		t.turnBack()
	case forth:
		t.keepAnew()
	}
	t.event(Event{
		Kind: "clock", Message: fmt.Sprintf("a clock jumped by more than %s; nothing in the trash is deleted for %s",
			MaxClockJump, jumpHoldsBack),
	})
	*st = t.State
}

// reached reports whether a time has come again that the clock was turned back from, and forgets that.
func (st *State) reached(at time.Time) bool {
	ahead := slices.DeleteFunc(slices.Clone(st.TurnedFrom), func(from time.Time) bool {
		return !at.Before(from.Add(-MaxClockJump))
	})
	if len(ahead) == len(st.TurnedFrom) {
		return false
	}
	if st.TurnedFrom = ahead; len(ahead) == 0 {
		st.TurnedFrom = nil
	}
	return true
}

// keepAnew has all that is kept for a while be kept for its whole time again, and the revision in force be of now: they
// were dated back by a clock that was behind.
func (t *transition) keepAnew() {
	t.redate(func(*time.Time) bool { return true })
	if old, ok := t.RevisionByNumber(t.Revision); ok {
		rev := *old
		rev.At = t.Time
		t.Revisions = t.Revisions.With(revisionKey(rev.Number), &rev)
	}
}

// turnBack has all that decisions depend on be of now that is recorded as of a time that hasn't come yet.
func (t *transition) turnBack() {
	ahead := func(at *time.Time) bool { return at.After(t.Time) }
	t.redate(ahead)
	past := func(times ...*time.Time) {
		for _, at := range times {
			if ahead(at) {
				*at = t.Time
			}
		}
	}
	t.Operations = rekeyed(t.Operations, func(op *Operation) string {
		past(&op.Approved, &op.Started, &op.Ended)
		return op.ID
	})
	t.Revisions = rekeyed(t.Revisions, func(r *Revision) string { past(&r.At); return revisionKey(r.Number) })
	t.Snapshots = rekeyed(t.Snapshots, func(s *DiskSnapshot) string { past(&s.At); return string(s.Address) })
	t.State = t.Reindex()
}

// redate has what is kept for a while begin that now, where which says so of its time: trash, cached images, and the
// disks from before a resize.
func (t *transition) redate(which func(*time.Time) bool) {
	t.Trash = rekeyed(t.Trash, func(trash *Trash) string {
		if which(&trash.At) {
			trash.At, trash.Expires = t.Time, t.Time.Add(trash.Expires.Sub(trash.At))
		}
		return trash.ID
	})
	t.Images = rekeyed(t.Images, func(c *CachedImage) string {
		if which(&c.UsedAt) {
			c.UsedAt = t.Time
		}
		return c.Key()
	})
	t.Instances = rekeyed(t.Instances, func(in *Instance) string {
		if in.Kept != nil && which(&in.Kept.At) {
			kept := *in.Kept
			kept.At, in.Kept = t.Time, &kept
		}
		return string(in.Address)
	})
}
