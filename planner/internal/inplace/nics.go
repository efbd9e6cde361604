package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updateNICs plans to redefine NICs whose bridge, MTU, model or slot differs from the spec, without interruption.
func (u *Updater) updateNICs(inst *fleet.Instance) {
	if inst.Domain == nil {
		return
	}
	diffs, edited := u.plugChanges(inst)
	models, build := u.modelChanges(inst)
	diffs = append(diffs, models...)
	if len(diffs) == 0 {
		u.warnReplugPending(inst)
		return
	}
	if inst.Domain.Power == observed.PowerSaved {
		guard.ReportWrongPower(u.draft, inst, "have its NICs plugged in elsewhere", "running or stopped")
		return
	}
	reason := state.Reason{Code: plan.ReasonNetwork, Message: "its network changed"}
	if !edited {
		if u.given.LeavesAt(inst.Address(), plan.ReasonFoundChanged) || u.isLeftToOperator(inst) {
			return
		}
		reason = state.Reason{Code: plan.ReasonFoundChanged, Message: "found plugged in elsewhere on the host"}
	}
	for _, j := range u.draft.JobsOf(inst.Address()) {
		if j.Op.Action == state.Redefine && !j.Approved { // One redefinition covers all changes.
			j.Change.Attributes = append(j.Change.Attributes, diffs...)
			j.Op.Build = mergeModels(j.Op.Build, build)
			return
		}
	}
	j := u.draft.Act(inst, state.Redefine, plan.ActUpdate, reason)
	j.Op.Build = build
	j.Change.Attributes, j.Change.Details = diffs, []string{
		"no interruption; what its host can't change while it runs comes with its next start",
	}
}

// plugChanges lists the differences between the NICs of a domain and their networks. edited is true if the proposal
// causes all of them, and false if one is drift.
func (u *Updater) plugChanges(inst *fleet.Instance) (diffs []plan.AttributeChange, edited bool) {
	edited = true
	base := u.given.Base().Index
	for _, nic := range inst.Have.NICs {
		n, old := u.given.Index.Networks[nic.Network], u.given.BaseNetwork(nic.Network)
		if old != nil && n != nil && old.MTU != n.MTU {
			diffs = append(diffs, plan.AttributeChange{
				Name: nic.Name + " mtu" + edits.FromNextStart, Old: edits.FormatMTU(old), New: edits.FormatMTU(n),
			})
		}
		want, known := fleet.WantedPlug(n, inst.Host.Spec)
		was, seen := fleet.ActualPlug(inst.Domain.MACs, inst.Domain.Plugs, nic.MAC)
		if !known || !seen || was == want || was.IsNeutrons() {
			continue
		}
		is, should := fleet.DescribePlugs(was, want)
		diffs = append(diffs, plan.AttributeChange{Name: nic.Name + " " + want.Kind, Old: is, New: should})
		before, _ := fleet.WantedPlug(old, base.Hosts[inst.Have.Host])
		// In an edited list of networks, another one may have had this address.
		atSameAddress, _ := fleet.WantedPlug(base.Networks[nic.Network], base.Hosts[inst.Have.Host])
		edited = edited && u.given.Desired.Base != nil && (before != want || atSameAddress != want)
	}
	return diffs, edited
}

// modelChanges lists the models and slots of NICs that differ from the spec, and returns the instance with the wanted
// ones. It returns nil if there is nothing to change.
func (u *Updater) modelChanges(inst *fleet.Instance) (diffs []plan.AttributeChange, build *state.Instance) {
	if len(inst.Want.NICs) != len(inst.Have.NICs) || inst.Want.Ignores("nic") {
		return nil, nil
	}
	usual := cmp.Or(inst.Have.PropertiesWith(u.given.Index.Images[inst.Have.Image])["hw_vif_model"], "virtio")
	what := "model"
	for i, n := range port.InRecordedOrder(inst.Want, inst.Have.NICs) {
		if inst.Have.Found != nil && n.Model == "" { // An adopted guest keeps the model that it has.
			continue
		}
		has := &inst.Have.NICs[i]
		was, now := cmp.Or(has.Model, usual), cmp.Or(n.Model, usual)
		if was == now && has.Slot == n.Slot {
			continue
		}
		if build == nil {
			build = new(*inst.Have)
			build.NICs = slices.Clone(build.NICs)
		}
		if was != now {
			diffs = append(diffs, plan.AttributeChange{Name: has.Name + " model" + edits.FromNextStart, Old: was, New: now})
			build.NICs[i].Model = n.Model
		}
		if has.Slot != n.Slot {
			diffs = append(diffs, plan.AttributeChange{Name: has.Name + " slot" + edits.FromNextStart,
				Old: cmp.Or(formatNumber(has.Slot), "none"), New: cmp.Or(formatNumber(n.Slot), "none")})
			build.NICs[i].Slot, what = n.Slot, "slot"
		}
	}
	if len(diffs) == 0 || guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "another "+what+" of its NICs") ||
		u.refuseSlots(inst) {
		return nil, nil
	}
	return diffs, build
}

// refuseSlots refuses numbered slots that an instance's machine or host can't give it.
func (u *Updater) refuseSlots(inst *fleet.Instance) bool {
	if !slices.ContainsFunc(inst.Want.NICs, func(n spec.NIC) bool { return n.Slot != 0 }) {
		return false
	}
	lack := u.future.Hosts[inst.Host.Ordinal].MissingHardware(compat.NICSlot)
	if machine := inst.Have.Machine; machine != "" && !strings.Contains(machine, "q35") {
		lack = "needs q35, and keeps the machine type " + machine + " that it was created with"
	}
	if lack != "" {
		u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't have a numbered slot on %s: it %s", inst.Address(), inst.Host.Name(), lack),
			Detail:  []string{"Remove slot from its nic blocks."}})
	}
	return lack != ""
}

// mergeModels returns secured with the NIC models and slots of models. Either may be nil.
func mergeModels(secured, models *state.Instance) *state.Instance {
	if secured == nil || models == nil {
		return cmp.Or(secured, models)
	}
	both := *secured
	both.NICs = slices.Clone(secured.NICs)
	for i := range both.NICs {
		both.NICs[i].Model, both.NICs[i].Slot = models.NICs[i].Model, models.NICs[i].Slot
	}
	return &both
}

// warnReplugPending warns that a running guest lacks a NIC or keeps its old connection until its next start, because
// the host refused to change it live.
func (u *Updater) warnReplugPending(inst *fleet.Instance) {
	d := inst.Domain
	if d.LivePlugs == nil || !d.Power.Active() {
		return
	}
	macs := d.LiveMACs
	if macs == nil {
		macs = d.MACs
	}
	for _, nic := range inst.Have.NICs {
		want, defined := fleet.ActualPlug(d.MACs, d.Plugs, nic.MAC)
		was, plugged := fleet.ActualPlug(macs, d.LivePlugs, nic.MAC)
		if !defined || plugged && (was == want || was.IsNeutrons()) {
			continue
		}
		still := "lacks " + nic.Name
		if is, should := fleet.DescribePlugs(was, want); plugged {
			still = fmt.Sprintf("is plugged into %s, not %s", is, should)
		}
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeNextStart, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s %s, until it starts the next time", inst.Address(), still),
			Detail: []string{guard.Advise(inst, plan.Ask{Action: plan.AskReboot, Hard: true},
				advise.Command("reboot -hard %s", inst.Address())+" does that now.")}})
	}
}
