package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// draft is a message, and the command that records its delivery.
type draft struct {
	*Message
	note  *state.NoteDelivery
	room  budget
	paid  []string // the keys of the owed conditions that it tells
	isCut bool     // the rest is to follow at once

	dropped int // the part of courier.dropped that it tells
}

// compose returns what a receiver doesn't know yet. term is 0 for a member that has lost the lead, which tells only
// what it owes.
func (c *courier) compose(st state.State, term uint64) *draft {
	told, known := st.Receivers.Get(c.Name)
	if !known {
		told = &state.Receiver{}
	}
	d := &draft{Message: c.newMessage(), room: c.size.limit}
	d.note = &state.NoteDelivery{Receiver: c.Name, Version: told.Version, Event: st.LastEvent}
	isSmall := d.room < maxBytes // What is owed then comes first.
	if term != 0 && !isSmall {
		c.addEvents(d, st, told.Event)
	}
	c.addOwed(d, told)
	if term != 0 && isSmall {
		c.addEvents(d, st, told.Event)
	}
	if v := c.followed; term != 0 && v.term == term {
		c.addEnded(d, st, v, told)
		c.addBegun(d, v, told)
		c.addProbe(d, st)
	}
	d.cost, d.isCut = c.size.limit-d.room, d.isCut || isSmall && d.room <= 0
	d.seal(st.ClusterID, c.Name, told.Version, d.note.Begun, d.note.Ended)
	return d
}

var kindsOfOutcomes = map[state.EventOutcome]Kind{
	state.OutcomeFailed: operationFailed, state.OutcomeBackupFailed: backupFailed, state.OutcomeEvacuated: evacuation,
	state.OutcomeRestarted: guestRestarted, state.OutcomeRebooted: hostRebooted,
	state.OutcomeBackupsGo: backupDeleted,
}

func (c *courier) addEvents(d *draft, st state.State, after uint64) {
	missing := st.LastEvent - after
	for e := range st.EventsAfter(after) {
		missing--
		n := Notice{
			Kind: kindsOfOutcomes[e.Outcome], Status: happened, Subject: string(e.Address), Text: e.Message, At: e.At,
			Event: e.Seq,
		}
		if stage, _, _ := strings.Cut(e.Message, ":"); e.Kind == state.EventFencing && stage != "device" {
			n.Kind, n.Stage = fencing, stage
		}
		if e.By != "" && (n.Kind == fencing || n.Kind == backupDeleted) {
			n.Text += " (by " + e.By + ")"
		}
		if n.Kind == guestRestarted {
			n.Text = "it was found off or paused, and runs again: " + n.Text
		}
		n.Severity = wire.SeverityWarning
		if n.Kind == evacuation {
			n.Severity = wire.SeverityCritical
		}
		switch before := len(d.Notices); {
		case !c.takes(n.Kind, n.Severity):
		case d.room <= 0:
			d.note.Event, d.isCut = min(d.note.Event, e.Seq-1), true
			d.precedesUrgent = d.precedesUrgent || n.isUrgent()
		default:
			if d.add(n); len(d.Notices) > before { // Otherwise it has replaced another.
				d.room.take("", n.Subject+shorten(n.Text, maxNoticeText))
			}
		}
	}
	if missing > 0 {
		d.add(Notice{Kind: gap, Status: happened, Subject: "history", At: d.Timestamp,
			Text: fmt.Sprintf("%d events of unknown kinds were dropped before they could be told", missing)})
	}
}

// gravestFirst sorts keys, so that the gravest are told first if there are too many.
func gravestFirst(keys []string) []string {
	kinds := Kinds()
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(slices.Index(kinds, splitKey(a).Kind)-slices.Index(kinds, splitKey(b).Kind), cmp.Compare(a, b))
	})
	return keys
}

// begin tells of the beginning of a condition.
func (d *draft) begin(key string, found condition) {
	k := splitKey(key)
	d.add(Notice{
		Kind: k.Kind, Status: firing, Subject: k.Subject, Text: found.text, At: found.since, Severity: found.severity,
		isOwed: found.isUrgent,
	})
	d.note.Begun = append(d.note.Begun, key)
	if found.isUrgent {
		d.paid, d.note.Begun = append(d.paid, key), append(d.note.Begun, urgentMark+key)
	}
}

func (c *courier) addOwed(d *draft, told *state.Receiver) {
	d.dropped = c.dropped
	if d.dropped > 0 {
		d.add(Notice{Kind: gap, Status: happened, Subject: "critical items", At: d.Timestamp,
			Text: fmt.Sprintf("%d more began and ended before they could be told", d.dropped)})
	}
	recorded := owedEntries(told)
	for _, key := range gravestFirst(slices.Collect(maps.Keys(c.owed))) {
		if !d.room.take(key, c.owed[key].text) {
			d.isCut = true
			return
		}
		if entry := recorded[key]; entry != "" {
			d.note.Ended = append(d.note.Ended, entry)
		}
		if c.wants(splitKey(key).Kind) {
			d.begin(key, c.owed[key])
		} else {
			delete(c.owed, key)
		}
	}
}

// addEnded also ends the conditions that the draft itself begins, if they are over already.
func (c *courier) addEnded(d *draft, st state.State, v *view, told *state.Receiver) {
	open := slices.Compact(slices.Sorted(slices.Values(slices.Concat(told.Open, d.paid))))
	for _, key := range open {
		if strings.HasPrefix(key, urgentMark) || strings.HasPrefix(key, owedMark) {
			continue
		}
		k := splitKey(key)
		_, lasts := v.conditions[key]
		isWanted := c.wants(k.Kind) || k.Kind == attention.ReceiverFailing // See isFor.
		if (lasts || v.list.IsUndecided(k) || !c.flaps.mayEnd(key)) && isWanted {
			continue
		}
		_, isOwed := c.owed[key]
		isOwed = isOwed || has(told, urgentMark+key)
		if !d.room.take(key, "") {
			d.precedesUrgent = d.precedesUrgent || isOwed && isWanted
			continue
		}
		d.note.Ended = append(d.note.Ended, key)
		if isOwed {
			d.note.Ended = append(d.note.Ended, urgentMark+key)
		}
		if isWanted {
			d.add(Notice{
				Kind: k.Kind, Status: resolved, Subject: k.Subject, Text: attention.DescribeEnd(st, k), At: v.at,
				isOwed: isOwed,
			})
		}
	}
}

// addBegun adds the ordinary conditions that are due.
func (c *courier) addBegun(d *draft, v *view, told *state.Receiver) {
	var keys []string
	for key, found := range v.conditions {
		_, isOwed := c.owed[key]
		if !found.isUrgent && !isOwed && !has(told, key) && found.isDue(v.at) && c.isFor(key, found) {
			keys = append(keys, key)
		}
	}
	for _, key := range gravestFirst(keys) {
		if d.room.take(key, v.conditions[key].text) {
			d.begin(key, v.conditions[key])
		}
	}
}
