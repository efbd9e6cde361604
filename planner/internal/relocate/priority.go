package relocate

import (
	"cmp"
	"math"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

const (
	outrankedText = "guests of a higher priority come first"
	undecidedText = "the search for another arrangement gave up, so there may be one"
)

// byPriority orders lost instances as they get room and start. Among equals, those that stay off come last, and those
// that need new disks before them. An instance that others must be with has their place in the order.
func byPriority(lost []*fleet.Instance) []*fleet.Instance {
	delay := func(inst *fleet.Instance) int {
		switch {
		case inst.Want.State == spec.Stopped:
			return 2
		case inst.Have.NeedsCopy():
			return 1
		}
		return 0
	}
	return orderBySameHost(slices.SortedStableFunc(slices.Values(lost), func(a, b *fleet.Instance) int {
		return cmp.Or(cmp.Compare(b.Want.Priority, a.Want.Priority), delay(a)-delay(b))
	}))
}

// evacuateByPriority plans the evacuations for which there is room, and keeps room for rivals of a higher priority
// until release is called. If priorities decide nothing, a whole plan places the lost together with its other moves.
func (r *relocator) evacuateByPriority(rivals []*fleet.Instance) (release func()) {
	lost, own := r.todo.lost, map[*fleet.Instance]bool{}
	lowest := math.MaxInt
	for _, inst := range lost {
		own[inst], lowest = true, min(lowest, inst.Want.Priority)
	}
	isHigher := func(inst *fleet.Instance) bool { return inst.Want.Priority > lowest }
	all := byPriority(slices.Concat(lost, rivals))
	if len(lost) == 0 || !r.given.IsEvacuation() && !slices.ContainsFunc(all, isHigher) {
		return func() {}
	}
	all = slices.DeleteFunc(all, func(inst *fleet.Instance) bool { return inst.Want.Host == inst.Have.Host })
	r.lift(all)
	wanting := slices.DeleteFunc(slices.Clone(all), func(inst *fleet.Instance) bool {
		return !own[inst] && !isHigher(inst)
	})
	a := r.mover.allot(wanting, placement.NewBudget(4*placement.SearchWork))
	r.outranked, r.undecided = a.findOutranked(), a.undecided
	r.putBack(all)
	var leaving, reserved []*fleet.Instance
	var hosts, reservedAt []int
	for k, inst := range a.served {
		if own[inst] {
			leaving, hosts = append(leaving, inst), append(hosts, a.Hosts[k])
		} else {
			reserved, reservedAt = append(reserved, inst), append(reservedAt, a.Hosts[k])
		}
	}
	if !r.given.IsEvacuation() && len(leaving) == len(wanting) && len(a.Aside) == 0 {
		return func() {}
	}
	for _, aside := range a.Aside {
		r.mover.Move(a.free[aside.Bystander], aside.To,
			RoomReason(r.future, a.requests, a.bystanders, a.Solution, aside))
	}
	r.leave(leaving, hosts)
	rs := r.moveRequests(reserved)
	r.lift(reserved)
	r.future.PutAll(rs, reservedAt)
	return func() {
		r.future.RemoveAll(rs, reservedAt)
		r.putBack(reserved)
	}
}

// allotment shares out the room among lost instances. Each is served if it fits together with those served before it,
// which may change hosts for its sake. So none loses its room to a later one.
type allotment struct {
	mover  *Mover
	budget *placement.Budget

	served, left       []*fleet.Instance
	requests           []*placement.Request // of served
	placement.Solution                      // for requests

	gaveUp    bool                     // the last rearrange reached its limit of work
	undecided map[*fleet.Instance]bool // those of left for which it did

	free       []*fleet.Instance // see Mover.bystanders; listed on first use
	bystanders []placement.Bystander
}

// allot finds hosts for instances that are lifted and in order of priority. It leaves the fleet unchanged.
func (m *Mover) allot(lost []*fleet.Instance, budget *placement.Budget) *allotment {
	a := &allotment{mover: m, budget: budget, undecided: map[*fleet.Instance]bool{}}
	if rs := m.retryRequests(lost); a.fitsAtOnce(rs) {
		a.served, a.requests = lost, rs
		return a
	}
	a.serve(lost)
	a.vacate()
	return a
}

// fitsAtOnce tries to do without the room that other operations have yet to free, since they may take long or fail.
func (a *allotment) fitsAtOnce(rs []*placement.Request) bool {
	m := a.mover
	for _, j := range m.draft.Jobs {
		if j.From >= 0 && j.Occupant.Instance != "" && m.future.Hosts[j.From].IsOpen() &&
			!m.future.On(j.Occupant.Instance, j.From) {
			m.future.Put(j.From, j.Occupant)
			defer m.future.Remove(j.From, j.Occupant)
		}
	}
	hosts := m.picker.Index.PickEach(rs)
	if slices.Contains(hosts, -1) {
		return false
	}
	a.Hosts = hosts
	return true
}

// serve adds all the instances, or else as many of each half as it can.
func (a *allotment) serve(lost []*fleet.Instance) {
	m := a.mover
	switch rs := m.retryRequests(lost); {
	case a.extend(rs), a.rearrange(slices.Concat(a.requests, rs)), len(lost) == 1 && a.retryFailedHosts(lost):
		a.served = append(a.served, lost...)
	case len(lost) == 1:
		a.left, a.undecided[lost[0]] = append(a.left, lost[0]), a.gaveUp
	default:
		a.serve(lost[:len(lost)/2])
		a.serve(lost[len(lost)/2:])
	}
}

// retryFailedHosts also considers the hosts to which earlier moves have failed, because the cause may have passed.
func (a *allotment) retryFailedHosts(lost []*fleet.Instance) bool {
	m, all := a.mover, slices.Concat(a.served, lost)
	return slices.ContainsFunc(all, func(inst *fleet.Instance) bool { return len(m.failedHosts(inst)) > 0 }) &&
		(a.extend(m.moveRequests(lost)) || a.rearrange(m.moveRequests(all)))
}

// extend adds requests in the room that the solution leaves, and reports whether they all fit.
func (a *allotment) extend(rs []*placement.Request) bool {
	hosts := a.mover.picker.Index.PickEach(rs)
	if slices.Contains(hosts, -1) {
		return false
	}
	a.mover.future.PutAll(rs, hosts)
	a.requests, a.Hosts = append(a.requests, rs...), append(a.Hosts, hosts...)
	return true
}

// rearrange searches for a solution for the served instances and further ones, and reports whether it found one.
func (a *allotment) rearrange(rs []*placement.Request) bool {
	m := a.mover
	mayFit := m.future.HasRoomInTotal(rs[len(a.served):])
	a.gaveUp = mayFit && a.budget.IsSpent()
	if a.gaveUp || !mayFit {
		return false
	}
	a.vacate()
	defer a.occupy()
	found := m.picker.Index.Search(rs, a.budget.Part(placement.SearchWork/2))
	a.gaveUp = found.Outcome == placement.GaveUp
	if found.Outcome != placement.Found && m.given.MakesRoom() {
		if a.free == nil {
			a.free, a.bystanders = m.bystanders()
		}
		found = m.picker.Index.MakeRoom(rs, a.bystanders, a.budget.Part(placement.SearchWork/2))
		a.gaveUp = a.gaveUp || found.CutShort
	}
	if found.Outcome == placement.Found {
		a.requests, a.Solution = rs, found
	}
	return found.Outcome == placement.Found
}

// occupy applies the solution to the fleet.
func (a *allotment) occupy() {
	f := a.mover.future
	for _, aside := range a.Aside {
		b := a.bystanders[aside.Bystander]
		f.Remove(b.Host, b.Request.Footprint())
		f.Put(aside.To, b.Request.Footprint())
	}
	f.PutAll(a.requests, a.Hosts)
}

// vacate undoes occupy.
func (a *allotment) vacate() {
	f := a.mover.future
	f.RemoveAll(a.requests, a.Hosts)
	for _, aside := range a.Aside {
		b := a.bystanders[aside.Bystander]
		f.Remove(aside.To, b.Request.Footprint())
		f.Put(b.Host, b.Request.Footprint())
	}
}

// findOutranked returns the instances that would fit alone, and are left while one of a higher priority is served.
func (a *allotment) findOutranked() map[*fleet.Instance]bool {
	outranked := map[*fleet.Instance]bool{}
	for _, inst := range a.left {
		outranked[inst] = len(a.served) > 0 && a.served[0].Want.Priority > inst.Want.Priority &&
			!a.mover.isHomeless(a.mover.picker.MoveRequest(inst))
	}
	return outranked
}
