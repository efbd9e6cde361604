package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// Outdate marks a record restored from an archive as being of unknown age.
//
// Its open operations have finished in some way since, so resuming them could create guests twice or destroy their
// data. They are ended without being undone. An instance that was being created may or may not exist, so it stays in
// the record, frozen. All hosts become unread, and EndedLives proves nothing while any host is unread.
type Outdate struct {
	Why string `json:"why"` // the reason given to ended operations and frozen instances
	// Unread lists hosts to mark as unread in addition to the recorded ones.
	Unread []spec.Address `json:"unread,omitempty"`
	// Incomplete is set if there may be hosts that are neither recorded nor in Unread; see State.Incomplete.
	Incomplete bool `json:"incomplete,omitempty"`
	// GoesOn is set if the record was moved, so that open operations continue. The hosts must still be read, in case
	// the archive of the move is restored a second time.
	GoesOn bool   `json:"goes_on,omitempty"`
	By     string `json:"by,omitempty"`
	// Hold holds every stack, and NewServers is Restoration.NewServers.
	Hold       bool `json:"hold,omitempty"`
	NewServers bool `json:"new_servers,omitempty"`
	// Stops has, by UUID, the recorded stops of the record that is replaced, and Lifted the guests whose archived stops
	// it has ended. They need Hold.
	Stops  map[string]RecordedStop `json:"stops,omitempty"`
	Lifted []string                `json:"lifted,omitempty"`
}

// OutcomeUnknown ends Outdate.Why, and so the error of each abandoned operation. Takeovers look for it there.
const OutcomeUnknown = "see what became of it with `novaplan takeover`"

func (t *transition) outdate(c *Outdate) *Refusal {
	if c.Why == "" {
		return refuse(Invalid, "a record becomes outdated for no reason")
	}
	t.Sessions = Map[*Session]{} // since the archive, links may have been used and sessions logged out
	running, pending := 0, 0
	if !c.GoesOn {
		running, pending = t.abandonOperations(c.Why)
		t.giveUpReplicas()
		t.Unfinished = Map[*UnfinishedBackup]{} // Their files may be those of finished backups by now.
		t.doubtTrash()
		t.abandonAsks(c.Why)
	}
	if c.Hold && t.Level >= levelDrift {
		t.holdStacks(c)
		t.carryStops(c)
	}
	hosts := c.Unread
	for address := range t.Hosts.All() {
		hosts = append(hosts, spec.Address(address))
	}
	for _, address := range hosts {
		if address != "" {
			t.markOutdated(address)
		}
	}
	t.Incomplete = t.Incomplete || c.Incomplete
	t.addEvent(Event{Kind: "record", By: c.By, Message: fmt.Sprintf(
		"taken up as of %s: nobody has read yet what is on %d hosts; %d running and %d waiting operations ended",
		t.Time.Format("2006-01-02 15:04:05"), len(t.Unread()), running, pending)})
	return nil
}

// abandonOperations ends all open operations and returns how many were running and pending.
func (t *transition) abandonOperations(reason string) (running, pending int) {
	for _, op := range t.Running() {
		t.abandonOperation(op, reason)
		running++
	}
	for id := range t.Operations.All() {
		pending += t.withdrawOperation(id, reason)
	}
	return running, pending
}

// abandonOperation fails a running operation that was not undone on its host.
func (t *transition) abandonOperation(op *Operation, reason string) {
	t.endOperation(*op, Failed, reason)
	if op.Volume != nil {
		t.undoVolumeOperation(op)
		// The volume may hold data by now, so a retry must reuse its incarnation and file.
		if op.Action == CreateVolume && op.Kind != Undelete {
			t.Lives = t.Lives.With(string(op.Volume.Address), op.Volume.Incarnation-1)
		}
	}
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	switch {
	case op.Brings():
		next := *in
		next.Phase, next.Why, next.Abandoned = Frozen, reason, true
		t.setInstance(&next)
	case op.Action == Terminate:
		t.setPhase(op.Instance, Active)
	}
}

func (t *transition) markOutdated(address spec.Address) {
	h := t.hostCopy(address)
	h.Unread, h.Outdated, h.Gone = true, true, false
	h.Fencing, h.FenceChecks = nil, nil // It may have come back since the archive.
	t.Hosts = t.Hosts.With(string(address), h)
}
