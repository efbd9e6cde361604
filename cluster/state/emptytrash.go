package state

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// EmptyTrash has things in the trash deleted now that would be kept for longer. Somebody has typed a name to confirm
// that: it must cover all of them. It only gives the word: files are deleted after it, and Purge says that they are
// gone. Of LevelContent.
type EmptyTrash struct {
	Trash []string `json:"trash"`
	// the name that was typed: of the fleet, of a host, or the address of what it is about
	Confirmed string `json:"confirmed"`
	By        string `json:"by,omitempty"`
	Request   string `json:"request,omitempty"`
	From      string `json:"from,omitempty"`
}

// Word is somebody's word that something in the trash is deleted before its time.
type Word struct {
	Name string    `json:"name"` // that was typed
	By   string    `json:"by,omitempty"`
	At   time.Time `json:"at"`
}

// Over reports whether something in the trash may be deleted: its retention is over, or somebody confirmed it. Nothing
// brings it back then.
func (trash *Trash) Over(now time.Time) bool {
	return trash.Purged != nil || !now.Before(trash.Expires)
}

// emptyTrash records the word. Nothing that somebody wants back is deleted.
func (t *transition) emptyTrash(c *EmptyTrash) *Refusal {
	if refused := t.needs(LevelContent); refused != nil {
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
		if !t.covers(c.Confirmed, trash) {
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
	t.event(Event{Kind: "trash", By: c.By, Request: c.Request, From: c.From,
		Message: fmt.Sprintf("%s deleted now, confirmed by typing %q", t.whose(c.Trash), c.Confirmed)})
	return nil
}

// whose says of what these are.
func (t *transition) whose(ids []string) string {
	if len(ids) > 1 {
		return fmt.Sprintf("%d things in the trash are", len(ids))
	}
	trash, _ := t.Trash.Get(ids[0])
	return fmt.Sprintf("what the trash has of %s is", trash.Instance)
}

// covers reports whether a name is that of something in the trash, of its host, or of the fleet.
func (t *transition) covers(name string, trash *Trash) bool {
	if name == "" {
		return false
	}
	if h, ok := t.Hosts.Get(string(trash.Host)); ok && h.Name == name {
		return true
	}
	return name == t.Fleet || name == string(trash.Host) || name == string(trash.Instance) ||
		spec.Address(name) == trash.Instance.Block()
}

// deleted is what the history says of the end of something in the trash.
func (trash *Trash) deleted() Event {
	e := Event{Kind: "trash", Address: trash.Instance, Message: fmt.Sprintf("disks of %s deleted", trash.UUID)}
	if trash.Purged != nil {
		e.By = trash.Purged.By
		e.Message += fmt.Sprintf(" before their time, confirmed by typing %q", trash.Purged.Name)
	}
	return e
}
