package backup

import (
	"iter"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// firstBackupAfter is the age at which a new guest gets its first backup. Its first boot is usually over by then.
const firstBackupAfter = 10 * time.Minute

// Turn says when something with a backup block is backed up.
type Turn struct {
	Address spec.Address
	Rules   *spec.Backup
	Last    time.Time // of its newest usable backup, or zero
	Since   time.Time // Last, or when it was created if that is later
	Due     time.Time

	uuid     string
	schedule spec.BackupSchedule
}

// Next returns the earliest time from now on at which the backup may begin.
func (t *Turn) Next(now time.Time) time.Time {
	if t.Due.After(now) {
		return t.Due
	}
	opens, _ := t.schedule.Window(now)
	return opens
}

// IsOverdue reports whether the window of the backup has closed before it began, or it is late by half its interval.
func (t *Turn) IsOverdue(st state.State, now time.Time) bool {
	due := t.Due
	if head, ok := st.RevisionByNumber(st.Head(t.Address.Tenant())); ok && t.Last.IsZero() &&
		t.Rules.StartWithin > 0 && head.At.After(due) {
		due = head.At // An old guest may only now have got its block, and has missed no window yet.
	}
	_, closes := t.schedule.Window(due)
	if op := st.Busy(t.Address); closes.IsZero() || op != nil && op.IsScheduledCopy() ||
		!now.Before(closes) && st.IsStoringBackupOf(t.Address) {
		return now.Sub(due) > t.Rules.Interval/2
	}
	return !now.Before(closes)
}

// timetable computes turns.
type timetable struct {
	last      map[string]time.Time
	schedules map[spec.Backup]spec.BackupSchedule
}

func newTimetable(st state.State) *timetable {
	return &timetable{lastBackups(st), map[spec.Backup]spec.BackupSchedule{}}
}

func (tt *timetable) turnOf(address spec.Address, rules *spec.Backup, uuid string, created time.Time) Turn {
	schedule, known := tt.schedules[*rules]
	if !known {
		schedule = rules.Schedule()
		tt.schedules[*rules] = schedule
	}
	t := Turn{Address: address, Rules: rules, Last: tt.last[uuid], Since: created, uuid: uuid, schedule: schedule}
	switch {
	case !t.Last.IsZero() && !t.Last.Before(created):
		t.Since, t.Due = t.Last, schedule.DueAfter(t.Last)
	case rules.HasPlace():
		t.Due, _ = schedule.Window(created.Add(min(rules.Interval, firstBackupAfter)))
	default: // A snapshot of a new root disk would equal its image.
		t.Due = schedule.DueAfter(created)
	}
	return t
}

// turns yields the turn of everything in s that exists and has a backup block.
func (tt *timetable) turns(st state.State, s *spec.Spec) iter.Seq[Turn] {
	return func(yield func(Turn) bool) {
		for in := range s.BackupSubjects {
			have, ok := st.BackupSubject(in.Address)
			if ok && !yield(tt.turnOf(in.Address, in.Backup, have.UUID, have.CreatedAt)) {
				return
			}
		}
	}
}

// Turns yields the turns under the applied spec.
func Turns(st state.State) iter.Seq[Turn] { return newTimetable(st).turns(st, st.Whole()) }

// NextBackup returns the earliest time after now at which a backup becomes due or its window opens, or the zero time.
func NextBackup(st state.State, now time.Time) (next time.Time) {
	for t := range Turns(st) {
		at := t.Next(now)
		if _, closes := t.schedule.Window(now); !at.After(now) && !closes.IsZero() {
			at = t.Next(closes) // It may miss this window.
		}
		if at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// lastBackups returns when the last backup or scheduled snapshot of each instance was made, by UUID.
func lastBackups(st state.State) map[string]time.Time {
	last := map[string]time.Time{}
	for _, s := range st.Snapshots.All() {
		if s.ScheduledFor != "" && s.At.After(last[s.ScheduledFor]) {
			last[s.ScheduledFor] = s.At
		}
	}
	for uuid, at := range st.LastBackups() {
		if at.After(last[uuid]) {
			last[uuid] = at
		}
	}
	return last
}
