package relocate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// relocator is one run of the phase.
type relocator struct {
	given   *input.Given
	holds   input.Holds
	hosts   *fleet.Hosts
	picker  *schedule.Picker
	future  *placement.Fleet
	updater *inplace.Updater
	draft   *draft.Draft

	todo    backlog
	groups  map[spec.Address]*affinityGroup
	groupOf map[*fleet.Instance]*affinityGroup // only for groups of several instances

	// rejected caches the explanations for moves that fit nowhere. It is valid while the future fleet has the version
	// rejectedAt.
	rejected   placement.Rejected
	rejectedAt int

	outranked map[*fleet.Instance]bool // lost instances whose room has gone to a higher priority
	undecided map[*fleet.Instance]bool // see allotment.undecided

	// The rest serves the search; see whole.go.
	mover         *Mover
	failures      map[int]*failure // by batch.host
	searchedAt    int              // the number of jobs after the last search
	dropsHomeless bool
	lostInTurn    bool // the lost instances that are left are placed one by one
}

// backlog holds the instances that are still to be dealt with; see diff.Result.
type backlog struct {
	moves, resizes, lost []*fleet.Instance
	drains               map[int][]*fleet.Instance
	kept                 []*fleet.Instance    // may have to follow another instance's move
	creates              []*placement.Request // should find room too
}

// Run plans the moves and resizes that found calls for, and reports those that are impossible.
func Run(mover *Mover, updater *inplace.Updater, found *diff.Result, creates []*placement.Request) {
	r := &relocator{
		given: mover.given, holds: mover.holds, hosts: mover.hosts, picker: mover.picker, future: mover.future,
		updater: updater, draft: mover.draft, groupOf: map[*fleet.Instance]*affinityGroup{},
		mover: mover, failures: map[int]*failure{}, searchedAt: -1,
	}
	r.todo = backlog{
		moves: r.withoutLocked(found.Moves), resizes: slices.Clone(found.Resizes), lost: byPriority(found.Lost),
		drains: maps.Clone(found.Drains), kept: found.Kept, creates: creates,
	}
	r.sortByReplica()
	r.shrinkFirst()
	r.formGroups(found.Grouped)
	release := r.evacuateByPriority(found.Rivals)
	r.moveAll()
	release()
}

// moveAll tries every kind of move in turn until nothing more moves, because one move may make room for another or make
// it unnecessary. Then it reports the instances that stay.
func (r *relocator) moveAll() {
	guests := map[int]int{}
	for at, leaving := range r.todo.drains {
		guests[at] = len(leaving)
	}
	r.placeEverything()
	r.evacuateWhole()
	for r.evacuate() || r.moveMisplaced() || r.moveGroups() || r.drainWhole() || r.drainHosts() || r.swapMisplaced() ||
		r.resizeStaying() || r.queueFollowers() || r.makeRoom() {
	}
	r.resizeRemaining()
	for _, inst := range r.todo.moves {
		r.reportUnmoved(inst)
	}
	r.reportUnevacuated()
	r.reportGroups()
	for _, h := range r.hosts.All {
		if len(r.todo.drains[h.Ordinal]) > 0 {
			r.reportFailedDrain(h, guests[h.Ordinal])
		}
	}
}

// withoutLocked refuses the moves of locked instances and returns the others.
func (r *relocator) withoutLocked(moves []*fleet.Instance) []*fleet.Instance {
	var free []*fleet.Instance
	for _, inst := range moves {
		if !guard.RefuseLocked(r.draft, inst, inst.Want.Locked, "a move") {
			free = append(free, inst)
		}
	}
	return free
}

// moveMisplaced moves single instances whose host is wrong for them, and reports whether any moved.
func (r *relocator) moveMisplaced() bool {
	var left []*fleet.Instance
	moved := false
	for _, inst := range r.todo.moves {
		reason, still := r.picker.Misplaced(inst)
		if !still {
			continue
		}
		inst.MoveReason = reason
		if m, _ := r.tryMove(inst); m == nil {
			left = append(left, inst)
		} else {
			r.planMove(m, reason)
			moved = true
		}
	}
	r.todo.moves = left
	return moved
}

// swapMisplaced moves instances that need each other's room, all or none, and reports whether they moved.
func (r *relocator) swapMisplaced() bool {
	if len(r.todo.moves) < 2 || slices.ContainsFunc(r.todo.moves, r.isTiedToGroup) {
		return false
	}
	found := r.trySwap(r.todo.moves)
	for _, m := range found {
		r.planMove(m, m.inst.MoveReason)
	}
	if found == nil {
		return false
	}
	r.todo.moves = nil
	return true
}

// trySwap takes all the instances off their hosts and places them again. If one finds no other host, it restores the
// fleet and returns nil.
func (r *relocator) trySwap(all []*fleet.Instance) []*move {
	for _, inst := range all {
		kind, stuck := r.migrationKind(inst)
		if stuck.Code != "" || inst.Want.Host == inst.Have.Host || r.keepsSource(inst, kind) {
			return nil
		}
	}
	r.lift(all)
	var found []*move
	for _, inst := range all {
		kind, _ := r.migrationKind(inst)
		m := &move{inst: inst, kind: kind, to: r.picker.Index.Pick(r.picker.MoveRequest(inst))}
		if m.to < 0 || m.to == inst.Host.Ordinal {
			break
		}
		r.picker.NoteDecision(r.picker.MoveRequest(inst), m.to)
		r.future.Put(m.to, r.occupant(inst))
		found = append(found, m)
	}
	if len(found) == len(all) {
		return found
	}
	for _, m := range found {
		r.future.Remove(m.to, r.occupant(m.inst))
	}
	for _, inst := range all {
		r.future.Put(inst.Host.Ordinal, r.occupant(inst))
	}
	return nil
}

// reportUnmoved reports an instance that should move and cannot.
func (r *relocator) reportUnmoved(inst *fleet.Instance) {
	if r.awaitsHost(inst) {
		r.draft.WarnUnreached(plan.Message{Code: plan.CodeOverruled, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s stays on %s while %s is out of service",
				inst.Address(), inst.Host.Name(), cmp.Or(inst.Want.Host, inst.Want.Zone)),
			Detail: []string{"It moves there once the fleet's operators have ended the drain."}})
		return
	}
	_, u := r.tryMove(inst)
	u.Reason.Message += " (" + inst.MoveReason.Message + ")"
	r.draft.AddUnplaced(*u)
}

// awaitsHost reports whether a tenant's instance names a host or zone that is wholly out of service. The tenant can't
// change that, so it must not fail the tenant's applies.
func (r *relocator) awaitsHost(inst *fleet.Instance) (found bool) {
	want := inst.Want
	if !r.given.IsTenant() || inst.MoveAsk != nil || want.Host == "" && want.Zone == "" {
		return false
	}
	for _, h := range r.hosts.All {
		if h.Spec != nil && (h.Address() == want.Host || want.Host == "" && h.Spec.Zone == want.Zone) {
			if r.given.State.ModeOf(h.Spec) == spec.ModeActive {
				return false
			}
			found = true
		}
	}
	return found
}

// queueFollowers queues the instances whose same_host or different_host was broken by the moves so far, and reports
// whether there were any.
func (r *relocator) queueFollowers() bool {
	progress := false
	for _, inst := range r.todo.kept {
		if len(inst.Want.SameHost)+len(inst.Want.DifferentHost) == 0 || inst.MoveReason.Code != "" ||
			r.groupOf[inst] != nil ||
			!r.future.On(inst.Address(), inst.Host.Ordinal) {
			continue
		}
		reason, broken := r.picker.BreaksHint(inst)
		if !broken || r.hosts.IsDraining(inst.Have.Host) {
			continue
		}
		inst.MoveReason = reason // This also keeps a locked instance from being reported twice.
		if !guard.RefuseLocked(r.draft, inst, inst.Want.Locked, "a move") {
			r.todo.moves = append(r.todo.moves, inst)
			progress = true
		}
	}
	return progress
}
