package relocate

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// batch is the instances that leave together or not at all: those of one draining host, or all lost ones.
type batch struct {
	host      int // an ordinal, or allLost
	instances []*fleet.Instance
}

const allLost = -1

// failure is why a batch found no hosts.
type failure struct {
	plan.Message        // from Picker.DescribeFailure; empty if an instance fits nowhere even alone
	advice       string // from Mover.MakeRoom
}

// placeEverything searches for hosts for all lost and draining instances and those whose pin or zone has changed, if
// possible with room left for the new ones.
func (r *relocator) placeEverything() {
	if !r.given.Searches {
		return
	}
	batches := r.batches()
	all := slices.DeleteFunc(slices.Clone(r.todo.moves), func(inst *fleet.Instance) bool {
		_, mustLeave := r.picker.BreaksPinOrZone(inst)
		return !mustLeave || inst.MoveAsk != nil || r.groupOf[inst] != nil || r.isStuck(inst) ||
			r.picker.Index.Pick(r.picker.MoveRequest(inst)) < 0
	})
	misplaced := len(all)
	for _, b := range batches {
		all = append(all, b.instances...)
	}
	if len(all) == 0 {
		return
	}
	creates := slices.DeleteFunc(slices.Clone(r.todo.creates), r.isHomeless)
	var hosts []int
	if len(creates) > 0 {
		hosts = r.searchHosts(all, creates, nil)
	}
	// New instances can wait for room, but the disks of those in the trash expire.
	returns := slices.DeleteFunc(slices.Clone(creates), func(q *placement.Request) bool { return !q.Returns })
	if hosts == nil && len(returns) > 0 && len(returns) < len(creates) {
		hosts = r.searchHosts(all, returns, nil)
	}
	var failed failure
	if hosts == nil && misplaced > 0 {
		hosts = r.searchHosts(all, nil, &failed)
	}
	for k := 0; failed.Code == plan.CodeSearchLimit && k < len(batches); k++ {
		*r.failureOf(batches[k]) = failed
	}
	if hosts != nil {
		r.leave(all, hosts)
	}
}

// isHomeless reports whether no host takes a request, wherever those go that it wants to be with.
func (r *relocator) isHomeless(q *placement.Request) bool {
	alone := *q
	alone.SameHost, alone.Tried = nil, nil
	return r.picker.Index.Pick(&alone) < 0
}

// placeWhole searches for hosts for all lost and draining instances at once. Failing that, it places as many batches
// as it can, in order. It reports whether anything moves.
func (r *relocator) placeWhole() bool {
	if !r.given.Searches || r.searchedAt == len(r.draft.Jobs) {
		return false
	}
	defer func() { r.searchedAt = len(r.draft.Jobs) }()
	batches := r.batches()
	var all []*fleet.Instance
	for _, b := range batches {
		all = append(all, b.instances...)
	}
	var hosts []int
	if len(batches) > 1 {
		hosts = r.searchHosts(all, nil, nil)
	}
	if hosts == nil {
		all, hosts = r.searchInTurn(batches)
	}
	r.leave(all, hosts)
	return len(all) > 0
}

// searchInTurn adds one batch after the other, and skips those that don't fit beside the earlier ones. No drain takes
// room while a lost instance has none.
func (r *relocator) searchInTurn(batches []batch) (all []*fleet.Instance, hosts []int) {
	for _, b := range batches {
		more := slices.Concat(all, b.instances)
		if found := r.searchHosts(more, nil, r.failureOf(b)); found != nil {
			all, hosts = more, found
		} else if b.host == allLost {
			break
		}
	}
	return all, hosts
}

func (r *relocator) failureOf(b batch) *failure {
	if r.failures[b.host] == nil {
		r.failures[b.host] = &failure{}
	}
	return r.failures[b.host]
}

// searchHosts returns hosts for the instances and the other requests. If it finds none, it says why in failed, unless
// that is nil. The first reason stands, because later searches only have the capacity that the other moves have left.
func (r *relocator) searchHosts(all []*fleet.Instance, others []*placement.Request, failed *failure) []int {
	r.lift(all)
	defer r.putBack(all)
	rs := append(r.retryRequests(all), others...)
	found := r.picker.Search(rs)
	if found.Outcome == placement.GaveUp || found.Outcome == placement.Impossible && len(found.Homeless) == 0 {
		if failed != nil && (failed.Code == "" || found.Outcome == placement.GaveUp) {
			failed.Message = r.picker.DescribeFailure(rs, found)
		}
	}
	return found.Hosts
}

// makeRoom moves other guests aside for the lost instances, or else for as many drains as it can, or notes that this
// would help. It reports whether anything moves.
func (r *relocator) makeRoom() (progress bool) {
	if !r.given.Searches {
		return false
	}
	for _, b := range r.batches() {
		if b.host != allLost && !r.lostInTurn {
			continue
		}
		r.lift(b.instances)
		hosts, advice := r.mover.MakeRoom(r.moveRequests(b.instances))
		r.putBack(b.instances)
		r.failureOf(b).advice = advice
		if hosts != nil {
			r.leave(b.instances, hosts)
			progress = true
		}
	}
	return progress
}

// batches groups the instances that are still to be placed. It leaves out instances that can't move in any case, and
// with them their whole host unless a partial drain is allowed.
func (r *relocator) batches() (all []batch) {
	if lost := r.placeableLost(); len(lost) > 0 {
		all = append(all, batch{allLost, lost})
	}
	for _, h := range r.hosts.All {
		leaving := slices.DeleteFunc(slices.Clone(r.todo.drains[h.Ordinal]), r.hasLeft)
		n := len(leaving)
		if leaving = slices.DeleteFunc(leaving, r.isStuck); r.given.Options.AllowPartial {
			leaving = r.withoutHomeless(leaving)
		}
		if len(leaving) > 0 && (len(leaving) == n || r.given.Options.AllowPartial) {
			all = append(all, batch{h.Ordinal, orderBySameHost(leaving)})
		}
	}
	return all
}

func (r *relocator) placeableLost() []*fleet.Instance {
	if r.lostInTurn {
		return nil
	}
	return r.withoutHomeless(slices.DeleteFunc(slices.Clone(r.todo.lost), func(inst *fleet.Instance) bool {
		return inst.Want.Host == inst.Have.Host
	}))
}

// withoutHomeless drops the instances that no host takes even alone, once making room has been tried for them.
func (r *relocator) withoutHomeless(all []*fleet.Instance) []*fleet.Instance {
	if !r.dropsHomeless {
		return all
	}
	r.lift(all)
	defer r.putBack(all)
	return slices.DeleteFunc(slices.Clone(all), func(inst *fleet.Instance) bool {
		return r.isHomeless(r.picker.MoveRequest(inst))
	})
}

// placePart is placeWhole for the instances that have a host on their own, where a part is better than nothing.
func (r *relocator) placePart() bool {
	r.dropsHomeless, r.searchedAt = true, -1
	defer func() { r.dropsHomeless = false }()
	return r.placeWhole()
}

// evacuateWhole has the first go at the lost instances. The remaining instances are placed one by one.
func (r *relocator) evacuateWhole() {
	if len(r.todo.lost) > 0 {
		_ = r.placeWhole() || r.makeRoom() || r.placePart()
	}
	r.lostInTurn, r.searchedAt = true, -1
}

// drainWhole drains hosts by the search, and reports whether anything moves. Room is made last, when no other move can
// free it, except that a partial drain would come in between.
func (r *relocator) drainWhole() bool {
	return r.placeWhole() || r.given.Options.AllowPartial && (r.makeRoom() || r.placePart())
}

func (r *relocator) hasLeft(inst *fleet.Instance) bool {
	return !r.future.On(inst.Address(), inst.Host.Ordinal)
}

// isStuck reports whether an instance, or one that must come along, has an obstacle. A group that is on several hosts
// is left to moveGroups.
func (r *relocator) isStuck(inst *fleet.Instance) bool {
	if !r.movesWithGroup(inst) {
		return r.obstacle(inst).Code != ""
	}
	return slices.ContainsFunc(r.groupOf[inst].instances, func(other *fleet.Instance) bool {
		return other.Host != inst.Host || !other.Decidable || r.obstacle(other).Code != ""
	})
}

func (r *relocator) lift(all []*fleet.Instance) {
	for _, inst := range all {
		r.future.Remove(inst.Host.Ordinal, r.occupant(inst))
	}
}

// leave plans the moves of instances to their hosts, and takes them out of the backlog.
func (r *relocator) leave(all []*fleet.Instance, hosts []int) {
	r.lift(all)
	for k, inst := range all {
		if m := r.arrive(inst, r.picker.MoveRequest(inst), hosts[k]); inst.IsLostWithHost() {
			r.planEvacuation(m)
		} else {
			r.planMove(m, cmp.Or(inst.MoveReason, drainReason(inst.Host)))
		}
	}
	r.todo.lost = slices.DeleteFunc(r.todo.lost, r.hasLeft)
	r.todo.moves = slices.DeleteFunc(r.todo.moves, r.hasLeft)
	for at, leaving := range r.todo.drains {
		r.todo.drains[at] = slices.DeleteFunc(slices.Clone(leaving), r.hasLeft)
	}
}

// arrive puts an instance that was taken out of the future fleet on a host.
func (r *relocator) arrive(inst *fleet.Instance, q *placement.Request, to int) *move {
	m := &move{inst: inst, to: to, kind: state.Evacuate, placement: r.picker.ExplainChoice(q, to)}
	if !inst.IsLostWithHost() {
		m.kind, _ = r.migrationKind(inst)
	}
	r.picker.NoteDecision(q, to)
	r.future.Put(to, r.occupant(inst))
	return m
}

// sentences returns the detail lines that a failure adds to the refusal of a drain. f may be nil.
func (f *failure) sentences() (lines []string) {
	if f != nil && f.Code == plan.CodeNotTogether {
		lines = append(lines, "No other choice of hosts helps: "+f.Summary+".")
	}
	if f != nil && f.advice != "" {
		lines = append(lines, f.advice)
	}
	return lines
}
