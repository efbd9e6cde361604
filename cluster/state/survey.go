package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// Survey records on which hosts somebody has read what is there. While one is unread, what it holds isn't known:
// instances of the spec that are on no other host may run there, with addresses that look free.
type Survey struct {
	Unread []spec.Address `json:"unread,omitempty"`
	Read   []spec.Address `json:"read,omitempty"` // since
	// Gone are hosts of which somebody says that they hold no guest of this fleet, or are off for good.
	Gone []spec.Address `json:"gone,omitempty"`
	// Whole: no host is missing from the record any more; see State.Incomplete.
	Whole bool `json:"whole,omitempty"`
	// Pools were read, by PoolKey: what the trash has in them is known to be nobody's.
	Pools []string `json:"pools,omitempty"`
	By    string   `json:"by,omitempty"`
}

func (t *transition) survey(c *Survey) *Refusal {
	if refused := t.served(); refused != nil {
		return refused
	}
	for _, a := range c.Unread {
		if a == "" {
			return refuse(Invalid, "a survey of no host")
		}
	}
	t.surveyed(c, t.setUnread(c.Unread, true), "nobody has read yet what is on %s")
	t.surveyed(c, t.setUnread(c.Read, false), "what is on %s was read")
	for _, a := range c.Gone {
		if _, known := t.Hosts.Get(string(a)); !known && t.Incomplete {
			t.Hosts = t.Hosts.With(string(a), &Host{Address: a, Name: a.Short(), Unread: true})
		}
	}
	t.gone(c)
	t.Incomplete = t.Incomplete && !c.Whole
	t.trustTrash(c.Pools)
	return nil
}

// gone records which hosts are said to be gone. Below LevelEpochs they count as read instead.
func (t *transition) gone(c *Survey) {
	const said = "%s is said to be off for good, or to hold none of our guests"
	if t.Level < LevelEpochs {
		gone := t.setUnread(c.Gone, false)
		t.surveyed(c, gone, said)
		for _, a := range gone {
			t.forgetGone(a)
		}
		return
	}
	gone := t.setGone(c.Gone)
	t.surveyed(c, gone, said)
	if !t.Incomplete && len(gone) > 0 {
		t.forgetHosts()
	}
}

// surveyed writes one event however many hosts it is about, or a large fleet would fill the history.
func (t *transition) surveyed(c *Survey, hosts []spec.Address, message string) {
	switch len(hosts) {
	case 0:
	case 1:
		t.event(Event{Kind: "host", Address: hosts[0], By: c.By, Message: fmt.Sprintf(message, "it")})
	default:
		t.event(Event{
			Kind: "host", By: c.By, Message: fmt.Sprintf(message, fmt.Sprintf("each of %d hosts", len(hosts))),
		})
	}
}

// setUnread records whether hosts are unread, and returns those that changed. One that an incomplete record didn't have
// is outdated too: guests may have been made there since the archive was saved.
func (t *transition) setUnread(hosts []spec.Address, unread bool) (changed []spec.Address) {
	for _, address := range hosts {
		old, known := t.Hosts.Get(string(address))
		if known && old.Unread == unread && !old.Gone || !known && !unread {
			continue
		}
		h := t.hostCopy(address)
		h.Unread, h.Outdated, h.Gone = unread, unread && (h.Outdated || !known && t.Incomplete), false
		t.Hosts = t.Hosts.With(string(address), h)
		changed = append(changed, address)
	}
	return changed
}

// setGone records that hosts are gone, and returns those that changed. It holds until somebody reads the host, or it
// counts as unread again.
func (t *transition) setGone(hosts []spec.Address) (changed []spec.Address) {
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

// forgetGone drops the record of a gone host that left the spec and was never ours. That of an incomplete record stays:
// it is all that says that the host is gone.
func (t *transition) forgetGone(address spec.Address) {
	if h, ok := t.Hosts.Get(string(address)); ok && !h.Claimed && !t.Incomplete {
		t.forgetHost(address)
	}
}

// Unread returns the hosts, in order of address, of which nobody has read what is on them since the record was restored
// or rebuilt.
func (st State) Unread() []*Host {
	var unread []*Host
	for _, h := range st.Hosts.All() {
		if h.Unread {
			unread = append(unread, h)
		}
	}
	return unread
}
