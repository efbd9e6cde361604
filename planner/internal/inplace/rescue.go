package inplace

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ensureRescued boots an instance from a rescue disk and keeps it running there.
func (u *Updater) ensureRescued(inst *fleet.Instance) {
	switch {
	case inst.Have.Rescued():
		u.warnRescueImageEdited(inst)
		u.ensureRunning(inst)
	case inst.Domain.Power == observed.PowerRunning, inst.Domain.Power == observed.PowerOff,
		inst.Domain.Power == observed.PowerCrashed:
		u.beginRescue(inst)
	default:
		u.reportBadTransition(inst, string(spec.Rescued), "running")
	}
}

// beginRescue plans a rescue on the instance's host, if there is room for the rescue disk.
func (u *Updater) beginRescue(inst *fleet.Instance) {
	if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "rescue") ||
		guard.RefuseUnconfirmed(u.draft, inst, "be rescued") {
		return
	}
	image, reason := u.rescueImage(inst)
	need := state.Size{}
	if reason == "" { // The disk is as large as its image, of which only min_disk is known.
		need.RescueMiB = int64(image.MinDisk)
		reason = u.spaceShortfall(inst, need)
	}
	if reason != "" {
		u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be rescued on %s: %s", inst.Address(), inst.Host.Name(), reason)})
		return
	}
	u.future.Hold(inst.Host.Ordinal, inst.Have.Pool, need.RescueMiB)
	interrupts := inst.Domain.Power.Active()
	u.planRescue(inst, image.Address, need).Change.Interrupts = interrupts
}

// rescueImage returns the image that a rescued instance boots: its rescue_image, or else the one it was built from. If
// that image cannot be used, it also returns the reason.
func (u *Updater) rescueImage(inst *fleet.Instance) (image *spec.Image, reason string) {
	address := cmp.Or(inst.Want.RescueImage, inst.Have.Image)
	if address == "" && inst.Have.IsVolumeBacked() {
		// No block refers to this image, so another stack may have made it private and changed it.
		address = inst.Have.BootImage.Address
		if from := u.given.Index.Images[address]; from == nil ||
			address.Tenant() != inst.Address().Tenant() && !from.Sharing.Shares(address) {
			return nil, "it needs a rescue_image, because the spec has no image that its boot volume came from"
		}
	}
	image = u.given.Index.Images[address]
	if image == nil {
		return nil, fmt.Sprintf("%s is not in the spec", address)
	}
	if _, taken := u.given.State.Snapshots.Get(string(address)); address.Kind() == "snapshot" && !taken {
		return nil, fmt.Sprintf("there is no %s yet", address)
	}
	return image, placement.Unsupported(u.future.Hosts[inst.Host.Ordinal], image)
}

// spaceShortfall describes why an instance's pool has no room for an additional disk, or returns "".
func (u *Updater) spaceShortfall(inst *fleet.Instance, need state.Size) string {
	h := u.future.Hosts[inst.Host.Ordinal]
	p := h.Pool(inst.Have.Pool)
	if lack := h.Limits.FitsPool(need, inst.Have.Pool, p.Room, p.Used()); lack != nil && need.TotalDiskMiB() > 0 {
		return lack.Error()
	}
	return ""
}

func (u *Updater) planRescue(inst *fleet.Instance, image spec.Address, need state.Size) *draft.Job {
	j := u.draft.Act(inst, state.Rescue, plan.ActRescue, draft.StateReason(spec.Rescued))
	j.Change.Details = []string{"boots " + string(image) + ", its own root disk is the second one"}
	build := *inst.Have
	build.Rescue, build.Size.RescueMiB = image, need.RescueMiB
	op := &j.Op
	op.Build, op.Size = &build, need
	return j
}

// rescueEvacuated plans a new rescue disk for an evacuated instance, unless the old one survived in a shared pool.
func (u *Updater) rescueEvacuated(inst *fleet.Instance) {
	if inst.Have.Rescued() && inst.Have.Pool.Shared || guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "rescue") {
		return
	}
	if image, reason := u.rescueImage(inst); reason == "" {
		u.planRescue(inst, image.Address, state.Size{RescueMiB: int64(image.MinDisk)})
	}
}

// warnRescueImageEdited warns that a new rescue_image does not affect a rescue in progress.
func (u *Updater) warnRescueImageEdited(inst *fleet.Instance) {
	if image := inst.Want.RescueImage; image != "" && !images.Same(u.given, inst.Have.Rescue, image) {
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeRescued, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is rescued with %s, and stays so: %s counts the next time",
				inst.Address(), inst.Have.Rescue, image),
			Detail: []string{`Apply state = "running", then state = "rescued" again.`}})
	}
}

// endRescue plans to boot an instance from its own root disk again. That is the only transition out of the rescued
// state.
func (u *Updater) endRescue(inst *fleet.Instance) {
	if inst.Want.State != spec.Running && inst.Want.State != "" {
		u.reportBadTransition(inst, string(inst.Want.State), "running")
		return
	}
	if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "the end of its rescue") {
		return
	}
	if inst.Domain.Power == observed.PowerSaved { // The saved memory belongs to the rescue disk.
		u.draft.Act(inst, state.StartUp, plan.ActResume,
			state.Reason{Code: plan.ReasonFoundSaved, Message: "its memory was found saved on the host"})
	}
	interrupts := inst.Domain.Power.Active()
	u.planUnrescue(inst).Change.Interrupts = interrupts
}

func (u *Updater) planUnrescue(inst *fleet.Instance) *draft.Job {
	j := u.draft.Act(inst, state.Unrescue, plan.ActUnrescue, draft.StateReason(spec.Running))
	j.Change.Details = []string{
		"boots its own root disk; the rescue disk goes to the trash for " + phrase.Duration(inst.Have.TrashRetention),
	}
	j.Op.Build = inst.Have.OnItsOwn()
	return j
}
