package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// RefuseLockedStop refuses to stop a locked guest, unless that carries out a stop which the fleet has recorded.
func RefuseLockedStop(out *draft.Draft, inst *fleet.Instance) bool {
	if inst.Want.Locked == "" || inst.Have.RecordedStop.IsFleets() {
		return false
	}
	m := LockedError(inst, inst.Want.Locked, "stop")
	m.Detail = append(m.Detail, "In an emergency, an operator of the whole fleet can run "+
		advise.Command("stop %s -despite-lock", inst.Address())+".")
	out.Fail(m)
	return true
}

// RefuseTenant refuses a tenant's command for a guest whose recorded stop binds the tenant.
func RefuseTenant(out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	if ask.ByFleet || !inst.Have.StopBindsTenant() {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodeRecordedStop, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: it was %s", inst.Address(), ask.Action, inst.Have.RecordedStop),
		Detail: []string{fmt.Sprintf("The stop is the fleet's, and %s, with %s.", state.OnlyFleetEnds,
			advise.Command("start %s", inst.Address()))}})
	return true
}

// RefuseStoppedDisks refuses to let a tenant's guest run on the disks of one that the fleet has stopped. A guest that is
// off gets that stop with the disks.
func RefuseStoppedDisks(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped || j.Change == nil {
			continue
		}
		stop, isInherited := given.State.StopPassedBy(&j.Op)
		if stop == nil {
			continue
		}
		m := plan.Message{Code: plan.CodeRecordedStop, Address: j.Op.Instance, Blocks: true,
			Summary: fmt.Sprintf("%s can't boot the disks of a guest that was %s", j.Op.Instance, stop),
			Detail: []string{fmt.Sprintf("The stop is the fleet's, and %s. To read the data, attach it as a volume to a "+
				"guest that has an image.", state.OnlyFleetEnds)}}
		if want := given.Index.Instances[j.Op.Instance]; want != nil {
			m.Source = want.Source
		}
		if isInherited {
			j.Change.Details = append(j.Change.Details, "it stays off: those disks' guest was "+stop.String())
		} else {
			out.Fail(m)
		}
	}
}
