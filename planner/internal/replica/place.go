package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// placer is one run of the phase.
type placer struct {
	given  *input.Given
	holds  input.Holds
	hosts  *fleet.Hosts
	picker *schedule.Picker
	future *placement.Fleet
	draft  *draft.Draft

	jobs      map[spec.Address][]*draft.Job // by instance
	comebacks map[route]state.Usage         // what the guests of a host would need on another, if theirs died
	members   map[route]int                 // how many of a group would come back that way
	freed     []freedRoom                   // by host
	releases  int                           // how many replicas have given room back
}

// route is the way from the host of guests to that of their replicas. group may be "", and from may be anyHost.
type route struct {
	from, to int
	group    spec.Address
}

const anyHost = -1

// Place plans to place, move and give up replicas. It runs once guests and volumes have their hosts and their room.
func Place(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet,
	out *draft.Draft,
) {
	if len(given.Options.Asks) > 0 {
		return
	}
	p := &placer{given: given, holds: holds, hosts: hosts, picker: picker, future: future, draft: out}
	guests := p.listGuests()
	if len(guests) == 0 {
		return
	}
	p.listDepartures()
	p.comebacks, p.members = map[route]state.Usage{}, map[route]int{}
	byHost := make([][]*guest, len(hosts.All))
	for _, g := range guests {
		if g.want.Replica == nil {
			p.giveUp(g, state.Reason{Code: plan.ReasonNoReplica, Message: "its block has no replica any more"})
		} else if p.checkDisks(g) {
			p.count(g, 1)
			byHost[g.home] = append(byHost[g.home], g)
		}
	}
	var left [][]*guest
	for _, residents := range byHost {
		left = append(left, p.bundles(residents)...)
	}
	for before := -1; before != p.releases; { // A replica that moves may leave room for an earlier one.
		before = p.releases
		left = slices.DeleteFunc(left, p.settle)
	}
	for _, bundle := range left {
		p.leaveUnplaced(bundle)
	}
	p.noteClosedHosts(guests)
}

// checkDisks reports whether a guest's disks can have a replica, and adds an error if not.
func (p *placer) checkDisks(g *guest) bool {
	why := g.will.WhyNoReplica()
	if why != "" && g.isOpen {
		p.draft.Fail(plan.Message{Code: plan.CodeUnsupported, Address: g.want.Address, Source: g.want.Source,
			Summary: fmt.Sprintf("%s can't have a replica: %s", g.want.Address, why),
			Detail: []string{
				"A replica needs all disks and volumes as qcow2 files in local directories. " +
					"Change their pool, or remove the replica block.",
			}})
	}
	return why == ""
}

// bundles sorts the guests of a host into sets that must come back on one host.
func (p *placer) bundles(residents []*guest) (all [][]*guest) {
	rs := make([]*placement.Request, len(residents))
	for k, g := range residents {
		rs[k] = g.request
	}
	for _, positions := range p.future.Bundles(rs) {
		bundle := make([]*guest, len(positions))
		for k, at := range positions {
			bundle[k] = residents[at]
		}
		all = append(all, bundle)
	}
	return all
}

// count adds a guest to those that would come back on the host of its replica, or takes it away with a sign of -1.
func (p *placer) count(g *guest, sign int) {
	if g.at < 0 {
		return
	}
	way, u := route{from: g.home, to: g.at}, g.will.Size.Usage()
	p.comebacks[way] = p.comebacks[way].Plus(
		state.Usage{VCPUs: sign * u.VCPUs, MemoryMiB: int64(sign) * u.MemoryMiB, Instances: sign})
	if group := g.want.Group; group != "" {
		p.members[route{g.home, g.at, group}] += sign
		p.members[route{anyHost, g.at, group}] += sign
	}
}

// settle brings the replicas of a bundle to one host. It returns false if there is none.
func (p *placer) settle(bundle []*guest) bool {
	if !slices.ContainsFunc(bundle, func(g *guest) bool { return g.isOpen }) {
		return true
	}
	defer p.lift(bundle)()
	for _, g := range bundle {
		g.leaves = p.reasonToLeave(g)
	}
	to := p.findPresentHost(bundle)
	if to < 0 && !slices.ContainsFunc(bundle, p.waitsForHost) {
		to = p.choose(bundle)
	}
	for _, g := range bundle {
		switch {
		case !g.isOpen || to < 0:
		case to == g.at:
			p.future.HoldAll(to, g.held, -1)
			p.future.HoldAll(to, g.room, 1)
		default:
			p.place(g, to)
		}
	}
	return to >= 0
}

// lift leaves a bundle out of the counts until lower is called, so that it doesn't compete with itself.
func (p *placer) lift(bundle []*guest) (lower func()) {
	count := func(sign int) {
		for _, g := range bundle {
			p.count(g, sign)
		}
	}
	count(-1)
	return func() { count(1) }
}

// waitsForHost reports whether a replica stays on a host that takes no others for now.
func (p *placer) waitsForHost(g *guest) bool { return g.leaves.Code == "" && !p.isOpen(g.at) }

// place plans to put a guest's replica on a host.
func (p *placer) place(g *guest, to int) {
	h := p.hosts.All[to]
	reason := cmp.Or(g.leaves,
		state.Reason{Code: plan.ReasonGroupPolicy, Message: "it must come back together with other guests"})
	details := []string{"filled in the background"}
	if to == g.copyAt {
		details = []string{"its last copy is still there"}
		reason = state.Reason{Code: plan.ReasonReplica, Message: h.Name() + " can hold its replica again"}
	}
	if g.want.Host != "" {
		details = append(details, "it starts there only if its host argument is changed")
	} else if g.want.OnHostLoss != spec.LossRestore {
		details = append(details, `it starts there unasked only with on_host_loss = "restore"`)
	}
	j := p.addJob(g, h.Address(), reason, details)
	if claim := p.draft.Claims[h]; claim != nil {
		j.WaitFor(claim)
	}
	p.release(g.at, g.held, j)
	p.take(to, g.room, j)
	g.at = to
}

// giveUp plans to end a guest's replica.
func (p *placer) giveUp(g *guest, reason state.Reason) {
	if g.isOpen && g.at >= 0 {
		p.release(g.at, g.held, p.addJob(g, "", reason, nil))
		g.at = -1
	}
}

func (p *placer) addJob(g *guest, to spec.Address, reason state.Reason, details []string) *draft.Job {
	a := g.want.Address
	ch := &plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActPlaceReplica, To: to, Reason: reason, Details: details,
	}
	if g.at >= 0 {
		ch.From = p.hosts.All[g.at].Address()
	}
	if to == "" {
		ch.Action = plan.ActDropReplica
	}
	return p.draft.Add(&draft.Job{
		Op: state.Operation{Action: state.PlaceReplica, Instance: a, To: to, Reason: reason}, From: -1, To: -1,
	}, ch)
}

// maxReasons limits the hosts whose reasons a warning lists.
const maxReasons = 8

// leaveUnplaced reports the replicas of a bundle for which no host was found.
func (p *placer) leaveUnplaced(bundle []*guest) {
	defer p.lift(bundle)()
	for _, g := range bundle {
		if g.isOpen {
			p.reportUnplaced(g, bundle)
		}
	}
}

// reportUnplaced reports a replica that has no host, or a wrong one. It gives up one whose host is gone for good, so
// that the host can be released.
func (p *placer) reportUnplaced(g *guest, bundle []*guest) {
	a := g.want.Address
	if g.leaves.Code == "" {
		if !slices.ContainsFunc(bundle, func(other *guest) bool { return other.leaves.Code == "" && other.at != g.at }) {
			return
		}
		g.leaves.Message = "the replicas of guests that it must be with are elsewhere"
	}
	if g.leaves.Code == plan.ReasonHostRemoved {
		p.giveUp(g, g.leaves)
	}
	m := plan.Message{Code: plan.CodeNoReplicaHost, Address: a, Source: g.want.Source,
		Summary: fmt.Sprintf("%s has no replica: no other host can take it", a)}
	if g.at >= 0 {
		m.Summary = fmt.Sprintf("%s needs another host for its replica, and none can take it: %s", a, g.leaves.Message)
	}
	for i, h := range p.hosts.All {
		if i == g.home || h.Spec == nil || a.Tenant() != "" { // Tenants see no host's load.
			continue
		}
		if len(m.Detail) == maxReasons && !p.given.Explains(a) {
			m.Detail = append(m.Detail, advise.Command("explain %s", a)+" lists the other hosts.")
			break
		}
		m.Detail = append(m.Detail, h.Name()+": "+cmp.Or(p.objection(bundle, i), "the others' replicas aren't there"))
	}
	m.Detail = append(m.Detail, "Add a host or make room on one, or remove the replica block.")
	if g.outgrows && p.given.Desired.Base != nil { // The record would let the larger disks overcommit that host.
		m.Blocks = true
		p.draft.Fail(m)
		return
	}
	p.draft.WarnUnreached(m)
}
