package state

import (
	"fmt"
	"iter"
	"strings"
)

// Limits on the history.
const (
	maxEvents    = 10_000  // in all, or for each HistoryPart from levelTeams on
	maxEventText = 2 << 10 // bytes of the message of a tenant's event
)

// HistoryPart counts events that only push out each other. A stack has a part for change events, one for access events,
// and one for each class of Routine. So no stack can push out another's events, and neither a viewer nor a schedule can
// push out its own stack's change events.
type HistoryPart struct {
	Tenant  string `json:"tenant,omitempty"`
	Kept    int    `json:"kept"`
	Dropped uint64 `json:"dropped,omitempty"` // the number of the newest event that is gone
}

// partName names the event's HistoryPart within its stack. Access events need no right to change anything.
func (e *Event) partName() string {
	switch {
	case e.Routine != "":
		return string(e.Routine)
	case e.Kind == "token", e.Kind == "login", e.Kind == "console":
		return "access"
	}
	return "changes"
}

// addEvent appends an event to the history, and drops the oldest one of its part if that is full.
func (t *transition) addEvent(e Event) {
	t.LastEvent++
	e.Seq, e.At, e.Index = t.LastEvent, t.Time, t.Index
	if t.Level < levelDrift {
		e.Routine = ""
	}
	if len(e.Message) > maxEventText && t.tenantFromLevelTeams(e.Owner()) != "" {
		e.Message = strings.ToValidUTF8(e.Message[:maxEventText], "") + "..."
	}
	t.History = t.History.With(eventKey(e.Seq), &e)
	switch {
	case t.Level >= levelTeams:
		t.countEvent(&e)
	case e.Seq > maxEvents:
		t.History = t.History.Without(eventKey(e.Seq - maxEvents))
	}
}

// addOperationEvent adds an event about an operation. One that copies a tenant's image to a host is that tenant's.
func (t *transition) addOperationEvent(op *Operation, message string) {
	e := Event{Kind: "operation", Address: op.WithGuest().Subject(), Message: message, Request: op.Request}
	if op.Action == CacheImage {
		e.Tenant = t.tenantFromLevelTeams(op.Owner())
	}
	if now, ok := t.Operations.Get(op.ID); ok && t.Level >= levelTeams {
		e.Outcome, e.Routine = now.eventOutcome(), t.routineOf(now)
		if t.Level >= levelRealSize && now.hasRestarted() {
			e.Outcome = OutcomeRestarted
		}
	}
	if e.Outcome == OutcomeEvacuated {
		e.Message += t.describeRollback(op)
	}
	t.addEvent(e)
}

// countEvent counts an event in its part, and keeps that within its limit.
func (t *transition) countEvent(e *Event) {
	part := HistoryPart{Tenant: e.Owner()}
	key := part.Tenant + "/" + e.partName()
	if known, ok := t.HistoryParts.Get(key); ok {
		part = *known
	}
	if part.Kept < maxEvents {
		part.Kept++
	} else {
		for old := range t.EventsAfter(part.Dropped) {
			if old.partName() == e.partName() && old.Owner() == part.Tenant {
				t.History, part.Dropped = t.History.Without(eventKey(old.Seq)), old.Seq
				break
			}
		}
	}
	t.HistoryParts = t.HistoryParts.With(key, &part)
}

// initHistoryParts counts the events that there are when the record reaches levelTeams.
func (t *transition) initHistoryParts(level uint32) {
	if t.Level < levelTeams && level >= levelTeams {
		for _, e := range t.History.All() {
			t.countEvent(e)
		}
	}
}

// tenantFromLevelTeams returns tenant, or "" below levelTeams, where all stacks share the fleet's limits.
func (t *transition) tenantFromLevelTeams(tenant string) string {
	if t.Level < levelTeams {
		return ""
	}
	return tenant
}

func eventKey(seq uint64) string { return fmt.Sprintf("%020d", seq) }

// HistoryOf describes the history of the stacks for which includes returns true. Their events are complete from the
// sequence number first on, and kept is an upper limit on the number of their events.
func (st State) HistoryOf(includes func(tenant string) bool) (first uint64, kept int) {
	first, kept = st.OldestEvent(), st.History.Len()
	for _, part := range st.HistoryParts.All() {
		if includes(part.Tenant) {
			first = max(first, part.Dropped+1)
		} else {
			kept -= part.Kept
		}
	}
	return first, kept
}

// OldestEvent returns the sequence number of the oldest kept event, or of the next event if the history is empty.
func (st State) OldestEvent() uint64 {
	if st.History.Len() == 0 {
		return st.LastEvent + 1
	}
	_, e := firstEntry(st.History)
	return e.Seq
}

// EventsAfter yields the kept events with a higher number than seq, in order.
func (st State) EventsAfter(seq uint64) iter.Seq[*Event] {
	return func(yield func(*Event) bool) {
		for _, e := range entriesFrom(st.History, eventKey(seq+1), "") {
			if !yield(e) {
				return
			}
		}
	}
}

// Event returns the event with a number, if it is kept.
func (st State) Event(seq uint64) (*Event, bool) { return st.History.Get(eventKey(seq)) }
