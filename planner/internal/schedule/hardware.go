package schedule

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Demand returns the hardware that an existing instance needs on another host, apart from a resize in this plan.
func Demand(inst *fleet.Instance) *placement.Demand {
	return placement.NewDemand(inst.Have.Assignment.Asked(), keptLive(inst), inst.Have.KeptAssignment().Asked())
}

// keptLive returns the assignment of an instance if it would move live, and otherwise nil.
func keptLive(inst *fleet.Instance) *hardware.Assignment {
	switch a := inst.Have.Assignment; {
	case a == nil, a.Needs.HasDevices(), inst.Host == nil, inst.IsLostWithHost():
	case inst.MoveAsk != nil && inst.MoveAsk.Cold:
	case inst.Domain == nil && inst.Want.State != spec.Stopped, inst.Domain != nil && inst.Domain.Power.Active():
		return a
	}
	return nil
}

// demandOf returns the demand that an operation's assignments meet.
func demandOf(op *state.Operation) *placement.Demand {
	var live *hardware.Assignment
	if op.Kind == state.Live {
		live = op.Assignment
	}
	return placement.NewDemand(op.Assignment.Asked(), live, op.KeptAssignment.Asked())
}

// Reassign returns the hardware for an operation on the host that NextHost has chosen.
func (pk *Picker) Reassign(op *state.Operation, host spec.Address) placement.Grant {
	at := pk.future.Find(host)
	if at < 0 || op.Holds() == nil {
		return placement.Grant{}
	}
	pk.future.Unfix(at, op.Instance) // The second leg of a hop may go there.
	pk.future.Put(at, placement.Occupant{Instance: op.Instance, Demand: demandOf(op)})
	grant, _ := pk.future.Assign(at, op.Instance, pk.given.State.Residents(host))
	return grant
}

// Future returns the fleet in which the picker chooses.
func (pk *Picker) Future() *placement.Fleet { return pk.future }

func offersDevices(h *fleet.Host) bool { return h.Spec != nil && len(h.Spec.Hardware.DeviceSpecs) > 0 }
