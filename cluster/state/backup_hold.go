package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// BackupHold keeps a backup, and so all that it builds on, until an admin releases it. A file beside the backup says
// the same.
type BackupHold struct {
	Note  string    `json:"note,omitempty"`
	By    string    `json:"by,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// MaxHoldNote limits the bytes of a BackupHold.Note.
const MaxHoldNote = 500

// EventBackup is the kind of the events about holds and deletions of backups.
const EventBackup = "backup"

// String describes the hold for people.
func (h *BackupHold) String() string {
	text := "held"
	if h.By != "" {
		text += " by " + h.By
	}
	if h.Note != "" {
		text += fmt.Sprintf(" (%q)", h.Note)
	}
	return text
}

// HeldAmong returns one of the backups with these IDs that is held, or nil. Those of other fleets don't count, because
// their files are never deleted.
func (st State) HeldAmong(ids []string) *Backup {
	for _, id := range ids {
		if b, ok := st.Backups.Get(id); ok && b.Hold != nil && st.OriginOf(b) == nil {
			return b
		}
	}
	return nil
}

func (t *transition) noteHolds(op *Operation, holds map[string]*BackupHold) {
	for _, id := range slices.Sorted(maps.Keys(holds)) {
		old, ok := t.Backups.Get(id)
		if !ok || t.Level < levelDefaults || old.Hold == nil && holds[id] == nil {
			continue
		}
		b := *old
		b.Hold = holds[id]
		t.Backups = t.Backups.With(id, &b)
		if b.Hold != nil {
			t.addEvent(t.backupEvent(op, &b, "is "+b.Hold.String(), ""))
		} else {
			t.addEvent(t.backupEvent(op, &b, "is released, and was "+old.Hold.String(), OutcomeBackupsGo))
		}
	}
}

// noteDropped adds the event for a backup that an operation drops.
func (t *transition) noteDropped(op *Operation, id string) {
	b, ok := t.Backups.Get(id)
	switch {
	case !ok || t.Level < levelDefaults:
	case t.OriginOf(b) != nil:
		t.addEvent(t.backupEvent(op, b, "is forgotten, and its files stay", ""))
	case op.Kind == DiscardBackups:
		t.addEvent(t.backupEvent(op, b, "is deleted for good, on request", OutcomeBackupsGo))
	default:
		e := t.backupEvent(op, b, "is deleted for good, because its backup block no longer keeps it", "")
		e.Routine = Uneventful
		t.addEvent(e)
	}
}

// backupEvent returns an event about a backup. Only the fleet's own have an outcome, of which receivers are told.
func (t *transition) backupEvent(op *Operation, b *Backup, what string, outcome EventOutcome) Event {
	e := Event{Kind: EventBackup, Address: b.Instance, Message: "backup " + b.ID + " " + what, Request: op.Request}
	if op.Backup != nil {
		e.By = op.Backup.By
	}
	if b.Instance.Tenant() == "" {
		e.Outcome = outcome
	}
	return e
}

// KeptLess is an instance or a volume with backups, of which a spec keeps less than an earlier one.
type KeptLess struct {
	Address spec.Address // in the new spec
	Newest  *Backup
}

// FindKeptLess compares the rules of a spec with earlier ones, which may be nil.
func (st State) FindKeptLess(wanted *spec.Spec, was *Desired) (all []KeptLess) {
	if st.Backups.Len() == 0 || was == nil {
		return nil
	}
	for in := range wanted.BackupSubjects {
		if old := was.BackupRules(in.Address); !in.Backup.HasPlace() || old.HasPlace() && !in.Backup.KeepsLessThan(old) {
			continue
		}
		have, ok := st.BackupSubject(in.Address)
		for i, a := len(wanted.Moved)-1, in.Address; !ok && i >= 0; i-- {
			a = wanted.Moved[i].Was(a)
			have, ok = st.BackupSubject(a)
		}
		if !ok {
			continue
		}
		made, old := st.BackupsOf(have.UUID), was.BackupRules(have.Address)
		if len(made) > 0 && (in.Backup.KeepsLessThan(old) || !old.HasPlace() && st.isLessThanKept(in.Backup, made)) {
			all = append(all, KeptLess{in.Address, made[0]})
		}
	}
	return all
}

// isLessThanKept is KeepsLessThan where there were no rules. It reads them from the backups, which are the newest first.
func (st State) isLessThanKept(rules *spec.Backup, made []*Backup) bool {
	scheduled := slices.DeleteFunc(slices.Clone(made), func(b *Backup) bool { return b.Asked })
	return len(st.Prunable(made[0], rules)) > 0 ||
		len(scheduled) > 1 && rules.Interval < scheduled[0].At.Sub(scheduled[1].At)/2
}

// NameKeptLess lists the addresses for people.
func NameKeptLess(all []KeptLess) string {
	var addresses []spec.Address
	for _, one := range all {
		addresses = append(addresses, one.Address)
	}
	return phrase.Addresses(addresses)
}

// noteKeptLess adds an event if the host stack's new revision will have backups deleted sooner.
func (t *transition) noteKeptLess(c *Approve, wanted *spec.Spec) {
	if t.Level < levelDefaults || wanted.Tenant {
		return
	}
	if all := t.FindKeptLess(wanted, t.Desired); len(all) > 0 {
		t.addEvent(Event{
			Kind: EventBackup, Address: all[0].Address, By: c.By, Request: c.Request, From: c.From, Outcome: OutcomeBackupsGo,
			Message: fmt.Sprintf("revision %d keeps the backups of %s for a shorter time", t.Revision, NameKeptLess(all)),
		})
	}
}
