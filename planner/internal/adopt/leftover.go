package adopt

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
)

// refuseLeftover reports a stopped domain that may be an outdated definition of a guest that was given back or
// terminated. A host keeps one if it was dead when the guest left, and a late call may write one.
func (a *adopter) refuseLeftover(g guest, b *state.Instance) bool {
	if g.domain.Power != observed.PowerOff {
		return false
	}
	where := fmt.Sprintf("domain %s on %s", g.domain.Name, g.host.Name())
	const override = "If the guest runs nowhere and this domain has its newest disks, start it by hand first."
	if ended, ok := a.given.State.Trash.Get(b.UUID); ok && ended.Was != nil && lacksDisksOf(ended, b) {
		a.refuse(g.block, where+" is an old definition of a guest that was terminated with other disks",
			fmt.Sprintf("Undefine it there. %s then brings the guest back until %s.",
				advise.Command("undelete %s", ended.Instance), phrase.Time(ended.Expires)), override)
		return true
	}
	if _, givenBack := a.given.State.Forgotten.Get(b.UUID); !givenBack {
		return false
	}
	if unseen := a.unseenHosts(); len(unseen) > 0 {
		a.refuse(g.block, where+" may be an old definition of a guest that is on "+phrase.List(unseen, 4),
			"It was given back, and is adopted again once every host can be looked at.", override)
		return true
	}
	for _, d := range b.Disks {
		if a.given.State.HasInTrash(b.Host, b.PoolOf(d), d.Path) && !d.Borrowed {
			a.refuse(g.block, fmt.Sprintf("%s names %s, which was replaced and is in the trash", where, d.Path),
				"Give it the file that the guest used last, with `virsh edit`.", override)
			return true
		}
	}
	return false
}

// lacksDisksOf reports whether an entry of the trash has a disk that a guest doesn't use.
func lacksDisksOf(t *state.Trash, b *state.Instance) bool {
	return slices.ContainsFunc(t.Disks, func(last state.Disk) bool {
		isInReach := t.Host == b.Host || t.PoolOf(last).Shared
		return !isInReach || !slices.ContainsFunc(b.Disks, func(d state.Disk) bool { return d.Path == last.Path })
	})
}

// unseenHosts returns the names of the hosts that don't answer. A fenced one counts, because it still has its disks.
func (a *adopter) unseenHosts() (names []string) {
	for _, h := range a.hosts.All {
		if !h.Reachable {
			names = append(names, h.Name())
		}
	}
	return names
}
