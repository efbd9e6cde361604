package attention

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
)

// addHold lists a shutdown of the site. Guests, hosts and servers are then meant to be off, and raise no items.
func (f *finder) addHold() {
	s := f.State.Site
	problem := "the site is shut down"
	if s.Stage == state.SiteStopping {
		problem = "the site shuts down until " + s.Deadline.UTC().Format("15:04:05 MST")
	}
	problem += ", and nothing is applied, repaired, fenced or backed up"
	remedy := "`novaplan site start` starts the guests"
	if !s.StayOff && (len(f.Members) > 0 || f.Drift != nil) {
		remedy += "; so does a reboot of all hosts"
	}
	var troubled []string
	for _, p := range s.Problems {
		troubled = append(troubled, fmt.Sprintf("%s (%s)", p.Address, p.Outcome))
	}
	if len(troubled) > 0 {
		problem += "; not in order: " + listSome(troubled)
	}
	if len(f.Members) > 0 && !slices.ContainsFunc(f.Members, func(m Member) bool { return m.IsLeader }) {
		f.addServers() // Nothing ends the hold without a leader.
	}
	f.isHeld = true
	f.add(keyOf(Site, "fleet", ""), problem, remedy)
}

// siteAwaitsGuest reports whether a guest that was shut down with the site isn't seen to be back.
func (f *finder) siteAwaitsGuest() bool {
	for _, in := range f.State.Instances.All() {
		if f.State.Site.Restarts(in.UUID) && drift.ShouldBeOn(f.State, in) && len(f.active[in.UUID]) == 0 {
			return true
		}
	}
	return false
}

// addSiteStart lists the hosts that are late after an outage, and the guests that only a command brings back.
func (f *finder) addSiteStart() {
	s := f.State.Site
	if s == nil {
		return
	}
	var late []string
	for _, h := range f.State.Whole().Hosts {
		if o := f.Seen.Hosts[h.Address]; s.Awaits(h.Name, f.Now) && (o == nil || !o.Reachable) &&
			!f.State.IsDrained(&h) {
			late = append(late, h.Name)
		}
	}
	switch key := keyOf(Site, "fleet", "start"); {
	case len(f.Members) == 0 && f.Drift == nil && f.siteAwaitsGuest():
		f.add(key, "the start of the site is unfinished", "`novaplan site start` goes on with it")
	case len(late) > 0:
		f.add(key, listSome(late)+" may still be booting after an outage of the site",
			"wait; none is fenced unasked before "+s.Since.Add(state.HostBootTime).UTC().Format("15:04 MST"),
		).Delay = shortDelay
	}
}
