package inplace

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// updateBuses plans to redefine an instance whose volumes are on other buses than their attach blocks say. A running
// guest keeps them where they are until its next start.
func (u *Updater) updateBuses(inst *fleet.Instance) {
	if inst.Domain == nil || len(inst.Want.Attach) == 0 || inst.Want.Ignores("attach") {
		return
	}
	var diffs []plan.AttributeChange
	buses := map[string]string{}
	for i := range inst.Have.Disks {
		has := &inst.Have.Disks[i].Volume
		if want := inst.Want.DiskBusOf(has.Address); want != has.Bus && inst.Want.Attaches(has.Address) {
			buses[has.UUID] = want
			diffs = append(diffs, plan.AttributeChange{
				Name: "disk_bus of " + string(has.Address) + edits.FromNextStart,
				Old:  cmp.Or(has.Bus, "virtio"), New: cmp.Or(want, "virtio"),
			})
		}
	}
	if len(diffs) == 0 || guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "a change of disk_bus") {
		return
	}
	if inst.Domain.Power == observed.PowerSaved { // Its memory belongs to the hardware that it has.
		guard.ReportWrongPower(u.draft, inst, "get another disk_bus", "running or stopped")
		return
	}
	j := u.redefinition(inst, state.Reason{Code: plan.ReasonHardware, Message: "its virtual hardware changed"})
	j.Op.Buses, j.Change.Attributes = buses, append(j.Change.Attributes, diffs...)
}
