package pending

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// findWithdrawn returns the IDs of the pending operations that are obsolete or infeasible, and of their dependents.
// Withdrawing one may leave no room for another, so it repeats until nothing changes.
func findWithdrawn(given *input.Given, holds input.Holds, hosts *fleet.Hosts, open []*state.Operation) map[string]bool {
	withdrawn, evacuating := map[string]bool{}, map[spec.Address]bool{}
	takers := findTakers(open)
	for _, op := range open {
		if op.Kind.FromDead() {
			evacuating[op.Instance] = true
		}
		// An evacuation replaces whatever a lost guest was waiting for, but not what follows an earlier evacuation.
		superseded := given.Evacuates(op.Instance) && !evacuating[op.Instance] &&
			given.Index.Instances[op.Instance] != nil
		// The first of two rewires is a detour, which stands and falls with the second.
		isDetour := slices.ContainsFunc(takers[op.ID], func(next *state.Operation) bool {
			return next.Instance == op.Instance
		})
		withdrawn[op.ID] = isWithdrawable(given, op) && (superseded || !isDetour && isObsolete(given, holds, hosts, op))
	}
	isGone := func(op *state.Operation) bool { return withdrawn[op.ID] }
	for changed := true; changed; {
		changed = false
		for _, op := range open {
			// The record withdraws an operation together with one that it waits for, whichever stack it is of.
			waits := func(id string) bool { return withdrawn[id] || endedUnsuccessfully(given, id) }
			if op.Phase == state.Pending && !withdrawn[op.ID] && (slices.ContainsFunc(op.After, waits) ||
				isWithdrawable(given, op) && (slices.ContainsFunc(takers[op.ID], isGone) ||
					isGroupMoveBroken(given, op, open, withdrawn) || isUnawaited(op, open, withdrawn))) {
				withdrawn[op.ID], changed = true, true
			}
		}
		if !changed {
			changed = markInfeasible(given, hosts, open, withdrawn)
		}
	}
	return withdrawn
}

// findTakers returns, by the ID of a rewire, the operations that wait for the addresses that it gives up.
func findTakers(open []*state.Operation) map[string][]*state.Operation {
	isRewire, takers := map[string]bool{}, map[string][]*state.Operation{}
	for _, op := range open {
		isRewire[op.ID] = op.Action == state.Rewire
		for _, id := range op.After {
			if isRewire[id] && (op.Action == state.Rewire || op.Action == state.Create) {
				takers[id] = append(takers[id], op)
			}
		}
	}
	return takers
}

// findShrinks returns, by instance, the resizes that give room to the operations that wait for them.
func findShrinks(
	given *input.Given, open []*state.Operation, withdrawn map[string]bool,
) map[spec.Address]*state.Operation {
	shrinks, candidates := map[spec.Address]*state.Operation{}, map[string]*state.Operation{}
	movesFirst := map[spec.Address]bool{}
	for _, op := range open {
		if withdrawn[op.ID] || op.Action != state.Migrate && op.Action != state.Create && op.Action != state.Resize {
			continue
		}
		for _, id := range op.After {
			if before := candidates[id]; before != nil {
				shrinks[before.Instance] = before
			}
		}
		have, recorded := given.State.Instances.Get(string(op.Instance))
		if op.Action == state.Migrate {
			movesFirst[op.Instance] = true
		} else if recorded && op.Action == state.Resize && !movesFirst[op.Instance] && op.Assignment == nil &&
			fleet.IsShrink(have, op.Size) {
			candidates[op.ID] = op
		}
	}
	return shrinks
}

// isWithdrawable reports whether the plan may withdraw an operation. Moves off draining and fenced hosts are the host
// stack's; a tenant withdraws one only together with its instance. The host stack withdraws a tenant's other
// operations only if it takes their destination away.
func isWithdrawable(given *input.Given, op *state.Operation) bool {
	evicts := op.Reason.Code == plan.ReasonHostDrain || op.Reason.Code == plan.ReasonHostFenced ||
		op.Reason.Code == plan.ReasonHop || op.Reason.Code == plan.ReasonRoll
	switch {
	case !op.IsWithdrawable():
		return false
	case given.IsEvacuation():
		return given.Evacuates(op.Instance) || given.State.HostMode(op.To) == spec.ModeFenced
	case given.IsTenant():
		return op.Owner() == given.Options.Tenant && (!evicts || given.Index.Instances[op.Instance] == nil)
	case op.Owner() == "" || evicts || op.Reason.Code == plan.ReasonMakeRoom || given.IsForAllStacks():
		return true
	}
	return op.To != "" && (given.State.HostMode(op.To) != spec.ModeActive || given.IsRolling(op.To) ||
		given.State.HostFencing(op.To).Stage != state.HostUp)
}

// markInfeasible withdraws the pending arrivals and resizes that do not fit even after all remaining departures, and
// reports whether there were any.
func markInfeasible(given *input.Given, hosts *fleet.Hosts, open []*state.Operation, withdrawn map[string]bool) bool {
	var f *placement.Fleet
	var arrivals []*draft.Job
	shrinks := findShrinks(given, open, withdrawn)
	for _, op := range open {
		if withdrawn[op.ID] {
			continue
		}
		if f == nil {
			f = fleet.Current(given, hosts)
		}
		j := &draft.Job{Op: *op, From: hosts.Ordinal(op.From), To: hosts.Ordinal(op.To)}
		setOccupant(given, j, shrinks[op.Instance])
		if op == shrinks[op.Instance] {
			fleet.ApplyShrink(given, f, op)
		}
		if op.Phase == state.Pending && j.To >= 0 { // The second leg of a hop removes it before the first arrives.
			f.Fix(j.To, op.Instance, op.Holds())
		}
		leaves := op.Action == state.Migrate || j.Vacates()
		_, recorded := given.State.Instances.Get(string(op.Instance))
		switch {
		case !recorded || !leaves || j.From < 0:
		case j.Vacates():
			f.Terminate(j.From, j.Occupant)
		default:
			f.Remove(j.From, j.Occupant)
			j.HoldSource(given, f)
		}
		if op.Phase == state.Pending && j.To >= 0 && (op.Intent() == state.Migrate || op.Action == state.Create) {
			arrivals = append(arrivals, j)
		}
	}
	found := false
	for _, op := range open {
		if op.Action == state.Resize && op.Phase == state.Pending && !withdrawn[op.ID] &&
			!fleet.ApplyResize(given, f, op) && isWithdrawable(given, op) {
			withdrawn[op.ID], found = true, true
		}
	}
	for _, j := range arrivals {
		if !draft.Fits(given, f, j.To, j) && isWithdrawable(given, &j.Op) {
			withdrawn[j.Op.ID], found = true, true
			continue
		}
		j.Arrive(f)
	}
	return found
}

// isUnawaited reports whether an operation only prepares for others, of which none is waiting any more.
func isUnawaited(op *state.Operation, open []*state.Operation, withdrawn map[string]bool) bool {
	prepares := op.Reason.Code == plan.ReasonMakeRoom || draft.Releases(op) || op.Kind == state.ForRestart
	return prepares && !slices.ContainsFunc(open, func(other *state.Operation) bool {
		return !withdrawn[other.ID] && slices.Contains(other.After, op.ID) && (other.WasOn || op.Kind != state.ForRestart)
	})
}

// endedUnsuccessfully reports whether an operation ended without success, so that its dependents would wait forever.
func endedUnsuccessfully(given *input.Given, id string) bool {
	op, ok := given.State.Operations.Get(id)
	return ok && op.Phase.Final() && op.Phase != state.Done
}

// isGroupMoveBroken reports whether a pending operation belongs to a group move that the record will never start:
// either the group may no longer move as a whole, or the move has not begun and leaves out a member.
func isGroupMoveBroken(
	given *input.Given, op *state.Operation, open []*state.Operation, withdrawn map[string]bool,
) bool {
	if op.Unit == "" || op.Overrules {
		return false
	}
	g := given.Index.Groups[op.Unit]
	if g == nil || g.Policy != spec.Affinity {
		return true
	}
	going := map[spec.Address]bool{}
	begun := false
	for _, other := range open {
		if other.Unit == op.Unit && other.From == op.From && other.To == op.To && !withdrawn[other.ID] {
			going[other.Instance] = true
			begun = begun || other.Phase != state.Pending
		}
	}
	behind := false
	for _, member := range given.Desired.Members(g.Address) {
		have, recorded := given.State.Instances.Get(string(member))
		if !recorded {
			continue
		}
		if !g.SplitWhileMoving && !have.Stopped {
			return true
		}
		begun = begun || have.Host == op.To
		behind = behind || have.Host == op.From && !going[member]
	}
	return behind && !begun
}
