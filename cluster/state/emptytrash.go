package state

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// EmptyTrash authorizes the deletion of trash entries before they expire. The user confirms it by typing a name that
// covers all entries. The files are deleted afterwards, and Purge records that.
type EmptyTrash struct {
	Trash []string `json:"trash"`
	// Confirmed is the name that the user typed: that of the fleet or a host, or the entries' address.
	Confirmed string `json:"confirmed"`
	By        string `json:"by,omitempty"`
	Request   string `json:"request,omitempty"`
	From      string `json:"from,omitempty"`
}

// Word is a user's confirmation that a trash entry may be deleted early.
type Word struct {
	Name string    `json:"name"` // the name that the user typed
	By   string    `json:"by,omitempty"`
	At   time.Time `json:"at"`
}

// Over reports whether a trash entry may be deleted, because it has expired or a user confirmed its deletion. Such an
// entry can no longer be restored.
func (trash *Trash) Over(now time.Time) bool {
	return trash.Purged != nil || !trash.IsHeld() && !now.Before(trash.Expires)
}

// emptyTrash records the confirmation. It refuses entries that an open operation is restoring.
func (t *transition) emptyTrash(c *EmptyTrash) *Refusal {
	if refused := t.requireLevel(levelContent); refused != nil {
		return refused
	}
	if len(c.Trash) == 0 {
		return refuse(Invalid, "nothing in the trash is named")
	}
	returning := t.ComesBack()
	for _, id := range c.Trash {
		trash, ok := t.Trash.Get(id)
		if !ok {
			return refuse(Stale, "%s is not in the trash any more", id)
		}
		if op := returning(trash); op != nil {
			return refuse(WrongPhase, "%s is coming back: %s is %s", trash.Instance, op.ID, op.Phase)
		}
		if !t.confirmationCovers(c.Confirmed, trash) {
			return refuse(Invalid, "%q was typed, which is neither the fleet's name, nor that of the host, nor %s",
				c.Confirmed, trash.Instance)
		}
	}
	for _, id := range c.Trash {
		old, _ := t.Trash.Get(id)
		trash := *old
		trash.Purged = &Word{Name: c.Confirmed, By: c.By, At: t.Time}
		t.Trash = t.Trash.With(id, &trash)
	}
	t.addEvent(Event{Kind: "trash", By: c.By, Request: c.Request, From: c.From,
		Tenant:  commonOwner(c.Trash, func(id string) string { in, _ := t.Trash.Get(id); return in.Instance.Tenant() }),
		Message: fmt.Sprintf("%s deleted now, confirmed by typing %q", t.describeTrash(c.Trash), c.Confirmed)})
	return nil
}

// describeTrash returns the subject and verb of an event message about trash entries.
func (t *transition) describeTrash(ids []string) string {
	if len(ids) > 1 {
		return fmt.Sprintf("%d things in the trash are", len(ids))
	}
	trash, _ := t.Trash.Get(ids[0])
	return fmt.Sprintf("what the trash has of %s is", trash.Instance)
}

// confirmationCovers reports whether name identifies a trash entry, its block, its host, its tenant or the fleet.
func (t *transition) confirmationCovers(name string, trash *Trash) bool {
	if name == "" {
		return false
	}
	if h, ok := t.Hosts.Get(string(trash.Host)); ok && h.Name == name ||
		!ok && t.Level >= levelRealSize && name == trash.Host.Short() {
		return true
	}
	tenant := trash.Instance.Tenant()
	named := spec.Address(name).In(tenant)
	return name == t.Fleet || name == tenant || name == string(trash.Host) || named == trash.Instance ||
		named == trash.Instance.Block()
}

// eventSubject names the entry's files in the history.
func (trash *Trash) eventSubject() string {
	if trash.IsReplica() {
		return "files of its replica on " + string(trash.Host)
	}
	return "disks of " + trash.UUID
}

// deletionEvent returns the event that records the deletion of a trash entry.
func (trash *Trash) deletionEvent() Event {
	e := Event{Kind: "trash", Address: trash.Instance, Message: trash.eventSubject() + " deleted"}
	if trash.Purged != nil {
		e.By = trash.Purged.By
		e.Message += fmt.Sprintf(" before their time, confirmed by typing %q", trash.Purged.Name)
	} else if trash.Instance.Kind() == "snapshot" { // Each rotated snapshot ends so.
		e.Routine = Uneventful
	}
	return e
}
