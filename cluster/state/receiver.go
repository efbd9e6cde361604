package state

import (
	"slices"
	"strings"
)

// Receiver is what a receiver of notifications has been told, so that the next leader goes on from there.
type Receiver struct {
	Version uint64   `json:"version"`        // the index of the entry that wrote it
	Event   uint64   `json:"event"`          // the number of the last event that needs no more telling
	Open    []string `json:"open,omitempty"` // the conditions of which it knows the beginning and not the end, sorted
}

// MaxReceivers bounds State.Receivers. One more replaces the receiver that was written longest ago.
const MaxReceivers = 64

// NoteDelivery records that a receiver has accepted a message. It adds no event.
type NoteDelivery struct {
	Receiver string   `json:"receiver"`
	Version  uint64   `json:"version"` // of the Receiver that the proposer read; 0 for a new one
	Event    uint64   `json:"event"`
	Begun    []string `json:"begun,omitempty"`
	Ended    []string `json:"ended,omitempty"`
}

func (t *transition) noteDelivery(c *NoteDelivery) *Refusal {
	if refused := t.requireLevel(levelTeams); refused != nil {
		return refused
	}
	was, known := t.Receivers.Get(c.Receiver)
	if !known {
		was = &Receiver{}
	}
	if c.Version != was.Version || c.Event > t.LastEvent {
		return refuse(Stale, "the record of receiver %q has changed meanwhile", c.Receiver)
	}
	ended := slices.Sorted(slices.Values(c.Ended))
	next := &Receiver{Version: t.Index, Event: c.Event}
	for _, key := range slices.Concat(was.Open, c.Begun) {
		if _, has := slices.BinarySearch(ended, key); !has {
			next.Open = append(next.Open, key)
		}
	}
	slices.Sort(next.Open)
	t.Receivers = t.Receivers.With(c.Receiver, next)
	if t.Receivers.Len() > MaxReceivers {
		oldest, version := c.Receiver, next.Version
		for name, r := range t.Receivers.All() {
			if r.Version < version {
				oldest, version = name, r.Version
			}
		}
		t.Receivers = t.Receivers.Without(oldest)
	}
	return nil
}

// EventOutcome marks the event of an operation's end that people want to be told of.
type EventOutcome string

// The outcomes. An operation that was begun and then revoked counts as failed.
const (
	OutcomeFailed       EventOutcome = "failed"
	OutcomeBackupFailed EventOutcome = "backup failed"
	OutcomeEvacuated    EventOutcome = "evacuated" // also by a rebuild or a restore
	// OutcomeRestarted means that a guest which was found off or paused runs again.
	OutcomeRestarted EventOutcome = "restarted"
	// OutcomeRebooted marks no operation, but a host that has rebooted while it was in service.
	OutcomeRebooted EventOutcome = "rebooted"
	// OutcomeBackupsGo marks no operation either, but backups that are deleted or may be before their time.
	OutcomeBackupsGo EventOutcome = "backups go"
)

func (o *Operation) eventOutcome() EventOutcome {
	switch failed := o.Phase == Failed || o.Phase == Revoked; {
	case o.GaveWay():
	case failed && (o.isBackupOrScheduledSnapshot() || o.Action == TendBackups):
		return OutcomeBackupFailed
	case failed:
		return OutcomeFailed
	case o.Phase == Done && o.Action == Migrate && o.Kind.FromDead():
		return OutcomeEvacuated
	}
	return ""
}

// hasRestarted reports whether an operation has started or resumed a guest as a repair of drift.
func (o *Operation) hasRestarted() bool {
	return o.Phase == Done && (o.Action == StartUp || o.Action == Resume) && strings.HasPrefix(o.Reason.Code, "found-")
}
