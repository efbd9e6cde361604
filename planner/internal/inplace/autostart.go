package inplace

import (
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
)

// updateAutostart plans to switch libvirt's autostart as the guest's block says. A guest that novaplan built has it off
// unless its block asks for it, because its old host would start a second copy after an evacuation.
func (u *Updater) updateAutostart(inst *fleet.Instance) {
	if inst.Domain == nil {
		return
	}
	st, isOn, asks := u.given.State, inst.Domain.Autostart, inst.Want.Autostart
	reason := state.Reason{Code: plan.ReasonAutostart, Message: "libvirt's autostart isn't as its block says"}
	diff := plan.AttributeChange{Name: "autostart", Old: onOrOff(isOn), New: onOrOff(!isOn)}
	switch was := u.baseBlock(inst); {
	case was != nil && was.Autostart != asks:
		reason.Message = "its autostart changed"
		diff.Old, diff.New = strconv.FormatBool(was.Autostart), strconv.FormatBool(asks)
	case !isOn && !asks, !st.ControlsAutostart(inst.Have), isOn == st.WantsAutostart(inst.Have):
		return
	case asks && len(u.draft.JobsOf(inst.Address())) > 0: // The controller sees to it after each operation.
		return
	case !asks && u.given.LeavesAt(inst.Address(), plan.ReasonFoundAutostart):
		return
	case !asks:
		reason = state.Reason{Code: plan.ReasonFoundAutostart,
			Message: "libvirt's autostart was switched on, and could start a second copy after an evacuation"}
	}
	j := u.redefinition(inst, reason)
	j.Change.Attributes = append(j.Change.Attributes, diff)
	switch {
	case len(j.Change.Details) > 0:
	case asks:
		j.Change.Details = []string{"no interruption; it starts with its host while it is meant to run"}
	default:
		j.Change.Details = []string{"no interruption; a server or the next apply starts it after its host reboots"}
	}
}

func onOrOff(isOn bool) string {
	if isOn {
		return "on"
	}
	return "off"
}
