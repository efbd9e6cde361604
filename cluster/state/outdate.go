package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// Outdate takes a record up of which nobody knows how old it is: it comes from an archive. What was under way has come
// to some end since, so going on with it would make guests a second time, or take away what has become theirs: open
// operations are ended, undone by nobody. A guest that was being created may be there or not: it keeps its place in the
// record, frozen. All hosts count as unread, and what the record says of lives that are over proves nothing while
// one is.
type Outdate struct {
	Why string `json:"why"` // operations ended, and guests are frozen
	// Unread are hosts beside those on record.
	Unread []spec.Address `json:"unread,omitempty"`
	// Incomplete: there may be hosts that neither the record nor Unread knows; see State.Incomplete.
	Incomplete bool `json:"incomplete,omitempty"`
	// GoesOn: the record moved, and what was under way goes on. Only the hosts are to be looked at, lest the archive of
	// the move be taken up again later.
	GoesOn bool   `json:"goes_on,omitempty"`
	By     string `json:"by,omitempty"`
}

func (t *transition) outdate(c *Outdate) *Refusal {
	if refused := t.served(); refused != nil {
		return refused
	}
	if c.Why == "" {
		return refuse(Invalid, "a record becomes outdated for no reason")
	}
	running, pending := 0, 0
	if !c.GoesOn {
		running, pending = t.abandonAll(c.Why)
		t.doubtTrash()
	}
	hosts := c.Unread
	for address := range t.Hosts.All() {
		hosts = append(hosts, spec.Address(address))
	}
	for _, address := range hosts {
		if address != "" {
			t.setOutdated(address)
		}
	}
	t.Incomplete = t.Incomplete || c.Incomplete
	t.event(Event{Kind: "record", By: c.By, Message: fmt.Sprintf(
		"taken up as of %s: nobody has read yet what is on %d hosts; %d running and %d waiting operations ended",
		t.Time.Format("2006-01-02 15:04:05"), len(t.Unread()), running, pending)})
	return nil
}

// abandonAll ends all open operations, and counts those that ran and those that waited.
func (t *transition) abandonAll(why string) (running, pending int) {
	for _, op := range t.Running() {
		t.abandon(op, why)
		running++
	}
	for id := range t.Operations.All() {
		pending += t.withdraw(id, why)
	}
	return running, pending
}

// abandon ends a running operation that nobody has undone.
func (t *transition) abandon(op *Operation, why string) {
	t.end(*op, Failed, why)
	if op.Volume != nil {
		t.undoneVolume(op)
		// it may hold data by now: what is made again is the same life, on the same file
		if op.Action == CreateVolume && op.Kind != Undelete {
			t.Lives = t.Lives.With(string(op.Volume.Address), op.Volume.Incarnation-1)
		}
	}
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	switch op.Action {
	case Create:
		next := *in
		next.Phase, next.Why, next.Abandoned = Frozen, why, true
		t.setInstance(&next)
	case Terminate:
		t.setPhase(op.Instance, Active)
	}
}

func (t *transition) setOutdated(address spec.Address) {
	h := t.hostCopy(address)
	h.Unread, h.Outdated, h.Gone = true, true, false
	t.Hosts = t.Hosts.With(string(address), h)
}
