package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Survey records which hosts have had their contents read. An unread host may run any instance of the spec that is on
// no other host, with IP addresses that appear to be free.
type Survey struct {
	Unread []spec.Address `json:"unread,omitempty"`
	Read   []spec.Address `json:"read,omitempty"` // hosts that are no longer unread
	// Gone lists hosts that an operator declares permanently off or free of this fleet's guests.
	Gone []spec.Address `json:"gone,omitempty"`
	// Whole is set if no host is missing from the record any more. It clears State.Incomplete.
	Whole bool `json:"whole,omitempty"`
	// Pools lists the pools that were read, by PoolKey. Their trash is now known to be unused.
	Pools []string `json:"pools,omitempty"`
	By    string   `json:"by,omitempty"`
}

func (t *transition) survey(c *Survey) *Refusal {
	if slices.Contains(c.Unread, "") {
		return refuse(Invalid, "a survey of no host")
	}
	t.addSurveyEvent(c, t.markUnread(c.Unread), "nobody has read yet what is on %s")
	t.addSurveyEvent(c, t.markRead(c.Read), "what is on %s was read")
	for _, a := range c.Gone {
		if _, known := t.Hosts.Get(string(a)); !known && t.Incomplete {
			t.Hosts = t.Hosts.With(string(a), &Host{Address: a, Name: a.Short(), Unread: true})
		}
	}
	t.recordGoneHosts(c)
	t.Incomplete = t.Incomplete && !c.Whole
	if c.Whole {
		t.editRestoration(func(r *Restoration) { r.TakenOver = true })
	}
	t.trustTrash(c.Pools)
	return nil
}

// recordGoneHosts records the hosts in c.Gone.
func (t *transition) recordGoneHosts(c *Survey) {
	message := "%s was declared permanently off, or free of this fleet's guests"
	if t.Level < levelTeams { // Older members must record the same text.
		message = "%s is said to be off for good, or to hold none of our guests"
	}
	gone := t.markGone(c.Gone)
	t.addSurveyEvent(c, gone, message)
	if !t.Incomplete && len(gone) > 0 {
		t.pruneHosts()
	}
}

// addSurveyEvent writes a single event for all hosts, so that a large fleet does not fill the history.
func (t *transition) addSurveyEvent(c *Survey, hosts []spec.Address, message string) {
	switch len(hosts) {
	case 0:
	case 1:
		t.addEvent(Event{Kind: "host", Address: hosts[0], By: c.By, Message: fmt.Sprintf(message, "it")})
	default:
		t.addEvent(Event{
			Kind: "host", By: c.By, Message: fmt.Sprintf(message, fmt.Sprintf("each of %d hosts", len(hosts))),
		})
	}
}

// markUnread marks hosts as unread and returns those that changed. A host that is new to an incomplete record is also
// outdated, because guests may have been created on it since the archive was saved.
func (t *transition) markUnread(hosts []spec.Address) (changed []spec.Address) {
	for _, address := range hosts {
		old, known := t.Hosts.Get(string(address))
		if known && old.Unread && !old.Gone {
			continue
		}
		h := t.hostCopy(address)
		h.Unread, h.Outdated, h.Gone = true, h.Outdated || !known && t.Incomplete, false
		t.Hosts = t.Hosts.With(string(address), h)
		changed = append(changed, address)
	}
	return changed
}

// markRead marks recorded hosts as read and returns those that changed.
func (t *transition) markRead(hosts []spec.Address) (changed []spec.Address) {
	for _, address := range hosts {
		old, known := t.Hosts.Get(string(address))
		if !known || !old.Unread && !old.Gone {
			continue
		}
		h := t.hostCopy(address)
		h.Unread, h.Outdated, h.Gone = false, false, false
		t.Hosts = t.Hosts.With(string(address), h)
		changed = append(changed, address)
	}
	return changed
}

// markGone marks hosts as gone and returns those that changed. The mark lasts until a host is read or becomes unread.
func (t *transition) markGone(hosts []spec.Address) (changed []spec.Address) {
	for _, address := range hosts {
		old, known := t.Hosts.Get(string(address))
		if !known || old.Gone {
			continue
		}
		h := t.hostCopy(address)
		h.Unread, h.Outdated, h.Gone = false, false, true
		t.Hosts = t.Hosts.With(string(address), h)
		changed = append(changed, address)
	}
	return changed
}

// Unread returns, in address order, the hosts whose contents have not been read since the record was restored or
// rebuilt.
func (st State) Unread() []*Host {
	var unread []*Host
	for _, h := range st.Hosts.All() {
		if h.Unread {
			unread = append(unread, h)
		}
	}
	return unread
}
