// Package history selects the events about one object and names their approvers, for the API and for clients that
// follow a stream of events. Begin at Filter.
package history

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec"
)

// ToWire returns an event as the API shows it.
func ToWire(e *state.Event) wire.HistoryEvent { return convert.FromEvent(e) }

// StartOfNewest returns the number after which count events are kept up to last, or 0 if there are fewer.
func StartOfNewest(st state.State, last uint64, count int) uint64 {
	for span := uint64(count); ; span *= 2 { // Each stack drops its own events, so the numbers have gaps.
		var kept []uint64
		for e := range st.EventsAfter(last - min(span, last)) {
			if e.Seq > last {
				break
			}
			kept = append(kept, e.Seq)
		}
		if len(kept) >= count {
			return kept[len(kept)-count] - 1
		}
		if span >= last {
			return 0
		}
	}
}

// MatchesAddress reports whether address equals filter or belongs to its block. An empty filter matches everything.
func MatchesAddress(address string, filter spec.Address) bool {
	return filter == "" || filter.Covers(spec.Address(address))
}

// Approvals maps a stack and request ID to the event that names its approver.
type Approvals map[string]wire.HistoryEvent

// Attribute fills in the approver of an event that lacks one, from an earlier event of the same request of
// its stack, or else of the fleet.
func (a Approvals) Attribute(e *wire.HistoryEvent) {
	if e.Request != "" && e.By != "" {
		a[e.Stack+"/"+e.Request] = *e
	}
	for _, stack := range []string{e.Stack, ""} {
		if by, ok := a[stack+"/"+e.Request]; ok && e.By == "" {
			e.By, e.From = by.By, by.From
		}
	}
}

// Attribute fills in the approvers of all events, and returns them for use with later events.
func Attribute(events []wire.HistoryEvent) Approvals {
	by := Approvals{}
	for i := range events {
		by.Attribute(&events[i])
	}
	return by
}

// pastAddress is an address that an object had until a rename. A zero time marks the current address.
type pastAddress struct {
	address spec.Address
	until   time.Time
}

// Subject is an address, followed by the addresses that its object had earlier.
type Subject []pastAddress

// NewSubject follows an address back through renames. An empty address stands for everything.
func NewSubject(filter spec.Address, renames []wire.Rename) Subject {
	names := Subject{{address: filter}}
	for _, r := range slices.Backward(renames) {
		rename := state.Rename{From: spec.Address(r.From), To: spec.Address(r.To)}
		for _, now := range names {
			if was := rename.Was(now.address); was != "" && (now.until.IsZero() || r.At.Before(now.until)) {
				names = append(names, pastAddress{was, r.At})
			}
		}
	}
	return names
}

// Matches reports whether an event with an address and a time is about the subject.
func (s Subject) Matches(address string, at time.Time) bool {
	return slices.ContainsFunc(s, func(n pastAddress) bool {
		return MatchesAddress(address, n.address) && (n.until.IsZero() || !at.After(n.until))
	})
}

// Filter returns the events about an address, including those from before its renames.
func Filter(h *wire.History, filter spec.Address) []wire.HistoryEvent {
	subject := NewSubject(filter, h.Renames)
	return slices.DeleteFunc(h.Events, func(e wire.HistoryEvent) bool { return !subject.Matches(e.Address, e.At) })
}
