package relocate

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/placement"
)

// lockPolicy selects whether a locked instance keeps its group from moving.
type lockPolicy int

const (
	respectLocks lockPolicy = iota
	ignoreLocks             // A drain moves locked instances too.
)

// tryGroup moves a whole group to one host in the future fleet. If there is none, it restores the fleet and returns
// nil.
func (r *relocator) tryGroup(group *affinityGroup, locks lockPolicy) []*move {
	lifted := r.liftGroup(group)
	to := -1
	if locks == ignoreLocks || !slices.ContainsFunc(lifted, func(inst *fleet.Instance) bool {
		return inst.Want.Locked != ""
	}) {
		to = r.chooseGroupHost(group, lifted)
	}
	if to < 0 {
		r.putBack(lifted)
		return nil
	}
	var found []*move
	for _, inst := range lifted {
		r.picker.NoteDecision(r.picker.MoveRequest(inst), to)
		r.future.Put(to, r.occupant(inst))
		if inst.Host.Ordinal != to {
			kind, _ := r.migrationKind(inst)
			found = append(found, &move{inst: inst, kind: kind, to: to})
		}
	}
	for _, m := range found {
		if r.given.Explains(m.inst.Address()) {
			o := r.occupant(m.inst)
			r.future.Remove(to, o)
			m.placement = r.given.Scheduler.Explain(r.future, r.picker.MoveRequest(m.inst))
			r.future.Put(to, o)
		}
	}
	return found
}

// liftGroup takes the instances of a group that can move out of the future fleet, and returns them.
func (r *relocator) liftGroup(group *affinityGroup) []*fleet.Instance {
	var lifted []*fleet.Instance
	for _, inst := range group.instances {
		if r.describeImmobile(inst) == "" {
			r.future.Remove(inst.Host.Ordinal, r.occupant(inst))
			lifted = append(lifted, inst)
		}
	}
	return lifted
}

func (r *relocator) putBack(lifted []*fleet.Instance) {
	for _, inst := range lifted {
		r.future.Put(inst.Host.Ordinal, r.occupant(inst))
	}
}

// describeImmobile explains why an instance cannot leave its host regardless of free room, or returns "".
func (r *relocator) describeImmobile(inst *fleet.Instance) string {
	if !inst.Decidable {
		return guard.DescribeUndecidable(r.given, r.holds, r.draft, inst)
	}
	_, reason := r.migrationKind(inst)
	return reason.Message
}

// chooseGroupHost returns the host that takes the lifted instances next to those that stay, or -1. A group on one host
// can go anywhere. A split group goes to the host that has most of it, or else to the other one, never to a third.
func (r *relocator) chooseGroupHost(group *affinityGroup, lifted []*fleet.Instance) int {
	if len(lifted) == 0 {
		return -1
	}
	from := hostsOf(lifted)
	switch rest := r.future.MemberHosts(group.spec.Address); {
	case len(rest) > 1 || len(from) > 2:
		return -1
	case len(rest) == 1:
		from = rest
	case len(from) == 1:
		if at := r.picker.Index.Together(r.retryRequests(lifted), nil); at >= 0 {
			return at
		}
		return r.picker.Index.Together(r.moveRequests(lifted), nil)
	}
	for _, at := range from {
		if r.canReuniteOn(lifted, at) {
			return at
		}
	}
	return -1
}

// hostsOf returns the hosts of the instances, the most frequent first and ties in spec order.
func hostsOf(all []*fleet.Instance) []int {
	count := map[int]int{}
	for _, inst := range all {
		count[inst.Host.Ordinal]++
	}
	hosts := make([]int, 0, len(count))
	for at := range count {
		hosts = append(hosts, at)
	}
	slices.SortFunc(hosts, func(a, b int) int {
		if count[a] != count[b] {
			return count[b] - count[a]
		}
		return a - b
	})
	return hosts
}

// canReuniteOn reports whether the instances on a host may stay there and all the others can join them.
func (r *relocator) canReuniteOn(lifted []*fleet.Instance, to int) bool {
	var stay, come []*fleet.Instance
	for _, inst := range lifted {
		if inst.Host.Ordinal == to {
			stay = append(stay, inst)
		} else {
			come = append(come, inst)
		}
	}
	wrong := func(inst *fleet.Instance) bool { _, w := r.picker.BreaksPinOrZone(inst); return w }
	if len(come) == 0 || len(hostsOf(come)) > 1 || slices.ContainsFunc(stay, wrong) {
		return false
	}
	r.putBack(stay)
	at := r.picker.Index.Together(r.moveRequests(come), []int{to})
	for _, inst := range stay {
		r.future.Remove(to, r.occupant(inst))
	}
	return at == to
}

func (r *relocator) moveRequests(all []*fleet.Instance) []*placement.Request {
	rs := make([]*placement.Request, len(all))
	for k, inst := range all {
		rs[k] = r.picker.MoveRequest(inst)
	}
	return rs
}

// retryRequests returns move requests that exclude the hosts on which earlier migrations failed.
func (r *relocator) retryRequests(all []*fleet.Instance) []*placement.Request {
	rs := r.moveRequests(all)
	for k, inst := range all {
		rs[k].Tried = append(rs[k].Tried, r.failedHosts(inst)...)
	}
	return rs
}
