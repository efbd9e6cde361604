package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maxNamedGuests limits the guests that NoteAway lists for one host.
const maxNamedGuests = 100

// NoteAway names the guests whose replicas stay on hosts that take no guests for a while. guests has them by the
// ordinals of those hosts, and is says why, as in "drained".
func NoteAway(out *draft.Draft, hosts *fleet.Hosts, is string, guests map[int][]spec.Address) {
	m, all := plan.Message{Code: plan.CodeNoFailover}, map[spec.Address]bool{}
	for _, h := range hosts.All {
		if names := slices.Sorted(slices.Values(guests[h.Ordinal])); len(names) > 0 {
			m.Address = cmp.Or(m.Address, h.Address())
			m.Detail = append(m.Detail, "on "+h.Name()+": "+phrase.List(names, maxNamedGuests))
			for _, a := range names {
				all[a] = true
			}
		}
	}
	if len(all) > 0 {
		m.Summary = fmt.Sprintf("%s can't fail over while the host of %s replica is %s",
			phrase.Count(len(all), "guest", "guests"), phrase.Plural(len(all), "its", "their"), is)
		out.Warn(m)
	}
}

// noteClosedHosts calls NoteAway for the hosts that a proposal drains or cordons. Later plans say nothing.
func (p *placer) noteClosedHosts(guests []*guest) {
	base := p.given.Desired.Base
	if base == nil {
		return
	}
	closed := map[spec.Mode]map[int][]spec.Address{spec.ModeDrain: {}, spec.ModeCordon: {}}
	for _, g := range guests {
		if g.want.Replica == nil || g.at < 0 {
			continue
		}
		h := p.hosts.All[g.at]
		was, byHost := base.Index.Hosts[h.Address()], closed[h.Mode()]
		if byHost != nil && was != nil && p.given.State.ModeOf(was) != h.Mode() {
			byHost[g.at] = append(byHost[g.at], g.want.Address)
		}
	}
	NoteAway(p.draft, p.hosts, "drained", closed[spec.ModeDrain])
	NoteAway(p.draft, p.hosts, "cordoned", closed[spec.ModeCordon])
}
