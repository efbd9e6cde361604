package notify

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// Besides the keys of conditions, state.Receiver.Open has entries that begin with a mark.
const (
	urgentMark = "!" // before the key of a condition that was told as urgent
	owedMark   = "?" // before the text, a newline and the key of an urgent condition that is yet to be told
)

const (
	maxOwedText   = 200 // bytes in the record
	recordTimeout = time.Second
	// maxOwed bounds a receiver's entries with owedMark. As many more conditions that have ended are kept in memory.
	maxOwed = 2000
)

// siteKey is the shutdown of the site. It waits for no pause, because the servers are about to lose their power.
var siteKey = joinKey(attention.Key{Kind: attention.Site, Subject: "fleet"})

func has(told *state.Receiver, entry string) bool {
	_, found := slices.BinarySearch(told.Open, entry)
	return found
}

// owedEntries returns the entries with owedMark, by the key of their condition.
func owedEntries(told *state.Receiver) map[string]string {
	all := map[string]string{}
	for _, entry := range told.Open {
		if strings.HasPrefix(entry, owedMark) {
			_, key, _ := strings.Cut(entry, "\n")
			all[key] = entry
		}
	}
	return all
}

// follow takes from the newest view what must be told even if it has ended before the next message.
func (c *courier) follow() {
	v := c.view.Load()
	if v == c.followed {
		return
	}
	if c.followed != nil && (v.conditions[siteKey].text == "") != (c.followed.conditions[siteKey].text == "") {
		c.urgentAt = time.Time{}
	}
	if c.followed != nil && v.beginsTermAfter(c.followed) {
		c.urgentAt = time.Time{}
	}
	c.followed = v
	c.flaps.follow(v)
	if c.leaderless.since.IsZero() && c.wants(noLeader) && v.leaderless.isDue(v.at) {
		c.leaderless = v.leaderless
	}
	c.owe(v, v.at)
}

// owe adds to c.owed the urgent conditions of a view that are due by some time, unless they were told as urgent.
func (c *courier) owe(v *view, by time.Time) {
	told, known := c.Node.State().Receivers.Get(c.Name)
	for key, found := range v.conditions {
		if known && found.isUrgent && found.isDue(by) && c.isFor(key, found) && !has(told, urgentMark+key) &&
			(c.uncommitted == nil || !slices.Contains(c.uncommitted.Begun, urgentMark+key)) {
			c.owed[key] = found
		}
	}
}

// shareOwed takes over what earlier leaders owed, and records for later ones what this one owes. No message waits long
// for that.
func (c *courier) shareOwed(ctx context.Context) {
	told, known := c.Node.State().Receivers.Get(c.Name)
	if !known {
		return
	}
	recorded := owedEntries(told)
	for key, entry := range recorded {
		if _, ok := c.owed[key]; !ok {
			text, _, _ := strings.Cut(entry[len(owedMark):], "\n")
			c.owed[key] = condition{
				text: text, severity: attention.SeverityOf(splitKey(key).Kind), since: time.Now(), isUrgent: true,
			}
		}
	}
	c.dropOldest(recorded)
	note, room := &state.NoteDelivery{Receiver: c.Name, Version: told.Version, Event: told.Event}, budget(maxBytes)
	for _, key := range slices.Sorted(maps.Keys(c.owed)) {
		if len(recorded)+len(note.Begun) >= maxOwed {
			break
		}
		if text := shorten(c.owed[key].text, maxOwedText); recorded[key] == "" && room.take(key, text) {
			note.Begun = append(note.Begun, owedMark+text+"\n"+key)
		}
	}
	if len(note.Begun) > 0 {
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		_, _ = c.Node.Propose(ctx, state.Command{NoteDelivery: note}) // The next turn tries again.
	}
}

// dropOldest bounds what is owed to a receiver that stays down. Conditions that last are never dropped.
func (c *courier) dropOldest(recorded map[string]string) {
	var ended []string
	for key := range c.owed {
		if recorded[key] == "" && c.followed.conditions[key].text == "" {
			ended = append(ended, key)
		}
	}
	if len(ended) <= maxOwed {
		return
	}
	slices.SortFunc(ended, func(a, b string) int { return c.owed[b].since.Compare(c.owed[a].since) })
	for _, key := range ended[maxOwed:] {
		delete(c.owed, key)
		c.dropped++
	}
}
