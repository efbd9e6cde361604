package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/plan"
)

// shrinkFirst plans the resizes that only give room back, if the run is to use that room.
func (r *relocator) shrinkFirst() {
	if !r.given.ShrinksFirst {
		return
	}
	var left []*fleet.Instance
	for _, inst := range r.todo.resizes {
		if inst.Shrinks() && r.resizeObstacle(inst, inst.Host.Ordinal) == "" {
			r.updater.PlanShrink(inst)
		} else {
			left = append(left, inst)
		}
	}
	r.todo.resizes = left
}

// resizeStaying resizes the instances whose final host is known, and reports whether it moved one to find room.
func (r *relocator) resizeStaying() bool {
	var left []*fleet.Instance
	progress := false
	for _, inst := range r.todo.resizes {
		if r.mayLeave(inst) {
			left = append(left, inst)
			continue
		}
		lack, moved := r.tryResize(inst)
		if lack != "" {
			left = append(left, inst)
		}
		progress = progress || moved
	}
	r.todo.resizes = left
	return progress
}

// resizeRemaining runs once all other moves are decided. It reports the instances whose new size fits nowhere.
func (r *relocator) resizeRemaining() {
	for _, inst := range r.todo.resizes {
		if lack, _ := r.tryResize(inst); lack != "" {
			r.reportUnresized(inst, lack)
		}
	}
}

// tryResize plans a resize, after a move if the host lacks the room. If that fails, lack describes the shortfall.
func (r *relocator) tryResize(inst *fleet.Instance) (lack string, moved bool) {
	here := r.futureHost(inst)
	lack = r.resizeObstacle(inst, here)
	if lack != "" && here == inst.Host.Ordinal && !r.mustLeave(inst) {
		if m, _ := r.tryMove(inst); m != nil {
			r.planMove(m, state.Reason{Code: plan.ReasonResize,
				Message: fmt.Sprintf("flavor %s doesn't fit on %s: %s",
					inst.Want.Flavor.Short(), inst.Host.Name(), lack)})
			here, moved = m.to, true
			lack = r.resizeObstacle(inst, here)
		}
	}
	if lack == "" {
		r.updater.PlanResize(inst, here)
	}
	return lack, moved
}

// futureHost returns the ordinal of the host that an instance has after the moves so far.
func (r *relocator) futureHost(inst *fleet.Instance) int {
	at := r.future.Places(inst.Address())
	return at[len(at)-1]
}

func (r *relocator) mustLeave(inst *fleet.Instance) bool {
	return r.hosts.IsDraining(inst.Have.Host) || slices.Contains(r.todo.moves, inst)
}

func (r *relocator) mayLeave(inst *fleet.Instance) bool {
	return r.movesWithGroup(inst) || r.futureHost(inst) == inst.Host.Ordinal && r.mustLeave(inst)
}

// resizeObstacle describes why a host cannot give an instance its new size, or returns "".
func (r *relocator) resizeObstacle(inst *fleet.Instance, at int) string {
	if s := fleet.ResizeShortfall(r.future, inst, at); s != nil {
		return s.Error()
	}
	if lack := r.future.Hosts[at].ResizeLack(inst.Address(), inst.Resize.Needs); lack != "" {
		return lack
	}
	q := r.picker.Request(inst.Want)
	q.Filtered = false // A resize leaves its filters as they are.
	if objection := r.given.Scheduler.Objection(r.future, q, at); objection != "" || !r.given.Spec.Scheduler.HasOwn() {
		return objection
	}
	// The spec's own filters judge the host as it would be without the instance, as they do for a new one.
	occupant := r.given.Occupant(inst.Have)
	occupant.Demand = schedule.Demand(inst)
	r.future.Remove(at, occupant)
	defer r.future.Put(at, occupant)
	q.Size = inst.Resize.Size
	return r.given.Scheduler.OwnObjection(r.future, q, at)
}

// reportUnresized reports an instance that keeps its size because there is no room for the new one.
func (r *relocator) reportUnresized(inst *fleet.Instance, lack string) {
	u := plan.Unplaced{Address: inst.Address(), Source: inst.Source(), Reason: state.Reason{Code: plan.CodeNoValidHost}}
	u.Reason.Message = fmt.Sprintf("keeps its size: flavor %s doesn't fit on %s (%s)",
		inst.Want.Flavor.Short(), inst.Host.Name(), lack)
	if r.futureHost(inst) == inst.Host.Ordinal && !r.mustLeave(inst) {
		if _, stuck := r.tryMove(inst); stuck != nil {
			u.Reason.Code, u.Placement = stuck.Reason.Code, stuck.Placement
			u.Reason.Message += "; elsewhere: " + stuck.Reason.Message
		}
	}
	r.draft.AddUnplaced(u)
}
