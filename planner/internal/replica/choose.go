package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// isOpen reports whether a host takes new replicas.
func (p *placer) isOpen(i int) bool {
	return p.future.Hosts[i].Refusal == "" && !p.holds.Has(p.future.Hosts[i].Address)
}

// reasonToLeave returns why a guest's replica needs a new host, or the zero Reason. A full copy takes hours, so a
// replica outwaits a host that is cordoned, drained or silent, and the moves of a roll.
func (p *placer) reasonToLeave(g *guest) state.Reason {
	if g.at < 0 {
		return state.Reason{Code: plan.ReasonReplica, Message: "its block asks for one" + draft.At(g.want.Source)}
	}
	h := p.hosts.All[g.at]
	switch {
	case h.Spec == nil:
		return state.Reason{Code: plan.ReasonHostRemoved, Message: "host " + h.Name() + " has left the spec"}
	case h.Recorded != nil && h.Recorded.Gone && !h.Reachable:
		return state.Reason{Code: plan.ReasonHostRemoved, Message: "host " + h.Name() + " is off for good"}
	case h.Mode() == spec.ModeFenced:
		return state.Reason{Code: plan.ReasonHostFenced, Message: "host " + h.Name() + " is fenced"}
	case !p.isOpen(g.at) || p.given.State.Roll != nil:
		return state.Reason{}
	}
	why := p.rejection(g, g.at, 0)
	if growth := g.room.MiB() - g.held.MiB(); why == "" && growth > 0 {
		why = g.room.Lack(p.future.Hosts[g.at], -g.held.MiB())
		g.outgrows = why != ""
	}
	switch {
	case why == "":
		return state.Reason{}
	case g.want.Address.Tenant() != "": // Tenants see no host's load.
		return state.Reason{Code: plan.ReasonReplica, Message: h.Name() + " no longer suits it"}
	}
	return state.Reason{Code: plan.ReasonReplica, Message: fmt.Sprintf("%s no longer suits it (%s)", h.Name(), why)}
}

// rejection says why a guest could not start on host i however much room there is, or returns "". So many other
// members of its group come with it, beside those that are counted.
func (p *placer) rejection(g *guest, i, others int) string {
	if why := p.given.Scheduler.LastingRejection(p.future, g.request, i); why != "" {
		return why
	}
	if group := g.request.Group; group != nil && group.Policy == spec.AntiAffinity {
		n := p.future.Members(group.Address, i) + p.members[route{g.home, i, group.Address}] + others
		if most := max(1, group.MaxServerPerHost); n >= most {
			return fmt.Sprintf("server_group_anti_affinity: would have %d others of group %s, at most %d in all",
				n, group.Name, most)
		}
	}
	return ""
}

// objection says why host i can't have the replicas of all guests of a bundle, or returns "".
func (p *placer) objection(bundle []*guest, i int) string {
	h := p.future.Hosts[i]
	var room, data *placement.Data
	for k, g := range bundle {
		switch {
		case i == g.at && g.leaves.Code == "":
			continue
		case i == g.home:
			return "has the guest itself"
		case !p.isOpen(i):
			return cmp.Or(h.Refusal, "is left alone for now")
		case i == g.at:
			return g.leaves.Message
		}
		others := 0
		for _, earlier := range bundle[:k] {
			if earlier.want.Group == g.want.Group {
				others++
			}
		}
		if why := p.rejection(g, i, others); why != "" {
			return why
		}
		if why := p.given.Scheduler.OwnObjection(p.future, g.request, i); why != "" {
			return why
		}
		room, data = room.Add(g.room), data.Add(g.request.Data)
	}
	if !data.Fits(h) {
		return fmt.Sprintf("disk: has no free space for about %d MiB of data", data.MiB())
	}
	return room.Lack(h, 0)
}

// findPresentHost returns a host that has a copy or a replica of a guest of the bundle, and suits all of them, or -1.
// It prefers the host with the most copied data, which needs only the difference, and then that with the most replicas.
// So the host that it has chosen once stays ahead.
func (p *placer) findPresentHost(bundle []*guest) int {
	var hosts []int
	copiedMiB, replicas := map[int]int64{}, map[int]int{}
	for _, g := range bundle {
		hosts = append(hosts, g.copyAt, g.at)
		copiedMiB[g.copyAt] += g.room.MiB()
		replicas[g.at]++
	}
	slices.SortFunc(hosts, func(a, b int) int {
		return cmp.Or(cmp.Compare(copiedMiB[b], copiedMiB[a]), replicas[b]-replicas[a], a-b)
	})
	for _, i := range slices.Compact(hosts) {
		if i >= 0 && p.objection(bundle, i) == "" {
			return i
		}
	}
	return -1
}

// merit says how well a host suits a bundle. The fields are in order of importance.
type merit struct {
	fits  bool    // the bundle could start there beside all other guests of its host that have their replicas there
	group int     // the more, the better for the policy of its group
	left  float64 // the share of its memory or its pools that would be left, whichever is less
}

func (m merit) exceeds(other merit) bool {
	if m.fits != other.fits {
		return m.fits
	}
	return cmp.Or(m.group-other.group, cmp.Compare(m.left, other.left)) > 0
}

// choose returns the best host for the replicas of a bundle, or -1.
func (p *placer) choose(bundle []*guest) int {
	var room *placement.Data
	for _, g := range bundle {
		room = room.Add(g.room)
	}
	best, most := -1, merit{}
	for i := range p.future.Hosts {
		if m := p.meritOf(bundle, room, i); (best < 0 || m.exceeds(most)) && p.objection(bundle, i) == "" {
			best, most = i, m
		}
	}
	return best
}

func (p *placer) meritOf(bundle []*guest, room *placement.Data, i int) merit {
	h, m := p.future.Hosts[i], merit{fits: true}
	used := h.Used().Plus(p.comebacks[route{from: bundle[0].home, to: i}])
	for _, g := range bundle {
		m.fits = m.fits && h.Limits.Fits(g.will.Size, used) == nil && h.HardwareRoom(g.request.Demand, 1) > 0
		used = used.Plus(g.will.Size.Usage())
		switch group := g.request.Group; {
		case group == nil || group.Policy == spec.Affinity:
		case group.Policy == spec.SoftAffinity:
			m.group += p.members[route{g.home, i, group.Address}]
		default: // Replicas on hosts of their own also outlast the loss of several hosts.
			m.group -= p.future.Members(group.Address, i) + p.members[route{anyHost, i, group.Address}]
		}
	}
	m.left = min(1-float64(used.MemoryMiB)/float64(max(1, h.Limits.AllowedMemoryMiB())), room.ShareLeft(h))
	return m
}
