package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Site is an outage of the whole fleet, from its shutdown until its hosts and guests are back. One that nobody
// announced begins at SiteStarting. Its methods accept nil.
type Site struct {
	Version uint64    `json:"version"` // the index of the entry that wrote it
	Stage   SiteStage `json:"stage"`
	Since   time.Time `json:"since"` // when the stage began
	By      string    `json:"by,omitempty"`

	Deadline time.Time `json:"deadline,omitzero"` // by which all guests are to be off; zero after the shutdown
	// StayOff is set if only an operator ends the hold. Guests lose libvirt's autostart until the outage has ended.
	StayOff bool `json:"stay_off,omitempty"`
	// Marked names the hosts that got a boot mark. One that answers without it has been off.
	Marked []string `json:"marked,omitempty"`
	// Late names the hosts that have not answered since the outage.
	Late []string `json:"late,omitempty"`
	// Guests has the sorted UUIDs of the guests that were shut down, and have yet to run again.
	Guests   []string      `json:"guests,omitempty"`
	Problems []SiteProblem `json:"problems,omitempty"` // of the shutdown
}

// SiteStage is how far an outage has come.
type SiteStage string

// The stages, in order.
const (
	SiteStopping SiteStage = "stopping"
	SiteDown     SiteStage = "down"
	SiteStarting SiteStage = "starting"
)

// SiteProblem is a guest or host that did not go down or come back in order.
type SiteProblem struct {
	Address spec.Address `json:"address"`
	Outcome string       `json:"outcome"`
	Detail  string       `json:"detail"`
}

// The outcomes of a SiteProblem.
const (
	SiteUnreached = "unreached" // a host's guests could not be read
	SiteRunning   = "running"   // a guest was not seen to go off
	SiteServer    = "server"    // a guest gets its power button pressed last, and no server is left to see it go off
	SiteForeign   = "foreign"   // a host runs guests that aren't this fleet's
	SiteAutostart = "autostart" // a guest that is to stay off keeps libvirt's autostart
	SiteForced    = "forced"    // a guest's power was cut
	SiteWaiting   = "waiting"   // a guest has not started yet
)

// HostBootTime is how long a host may take to answer after it got power.
const HostBootTime = 20 * time.Minute

// SiteHeld is the reason for refusing work while the site is shut down.
const SiteHeld = "the site is shut down; `novaplan site start` ends that"

// Holds reports whether guests are to stay off, and all other work to wait.
func (s *Site) Holds() bool { return s != nil && s.Stage != SiteStarting }

// KeepsOff reports whether guests are to stay off even if their hosts boot.
func (s *Site) KeepsOff() bool { return s.Holds() && s.StayOff }

// Restarts reports whether a guest is to be started because a shutdown of the site has stopped it.
func (s *Site) Restarts(uuid string) bool {
	if s == nil {
		return false
	}
	_, found := slices.BinarySearch(s.Guests, uuid)
	return found
}

// Awaits reports whether a silent host may still be booting.
func (s *Site) Awaits(host string, now time.Time) bool {
	return s != nil && now.Sub(s.Since) < HostBootTime && slices.Contains(s.Late, host)
}

// SetSite begins, advances or ends an outage. A hold withdraws the pending operations.
type SetSite struct {
	Site    *Site  `json:"site,omitempty"` // nil ends it; its Guests are ignored, because they may not fit an entry
	Version uint64 `json:"version"`        // of the site that the proposer read; 0 for none
	// Stopped is added to Site.Guests, and Started is removed from it.
	Stopped []string `json:"stopped,omitempty"`
	Started []string `json:"started,omitempty"`
	Message string   `json:"message,omitempty"` // for the history
}

func (t *transition) setSite(c *SetSite) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	var was, next Site
	if t.Site != nil {
		was = *t.Site
	}
	if was.Version != c.Version {
		return refuse(Stale, "the site was shut down or started meanwhile")
	}
	t.Site = nil
	if c.Site != nil {
		next = *c.Site
		next.Version, next.Guests = t.Index, nil
		started := slices.Sorted(slices.Values(c.Started))
		for _, uuid := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(was.Guests, c.Stopped)))) {
			if _, found := slices.BinarySearch(started, uuid); !found {
				next.Guests = append(next.Guests, uuid)
			}
		}
		t.Site = &next
	} else {
		for _, h := range t.Hosts.All() {
			t.forgetBoot(h.Address)
		}
	}
	if c.Message != "" {
		t.addEvent(Event{Kind: "site", By: next.By, Message: c.Message})
	}
	if t.Site.Holds() && was.Stage != next.Stage {
		return t.cancel(&Cancel{Reason: "the site was shut down", By: next.By})
	}
	return nil
}
