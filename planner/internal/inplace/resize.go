package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// noteResize sets Resize if the size of an instance differs from its flavor and may be changed. The resize is planned
// later, when it is known which instances stay on the host.
func (u *Updater) noteResize(inst *fleet.Instance) {
	diffs := u.sizeChanges(inst)
	if len(diffs) == 0 || u.given.LeavesHalted(inst.Want) ||
		guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "a resize") ||
		guard.RefuseRescued(u.draft, inst, "be resized") ||
		u.warnResizeReverted(inst) || guard.RefuseUnconfirmed(u.draft, inst, "be resized") {
		return
	}
	z := &fleet.Resize{Diffs: diffs}
	z.Needs, _ = u.given.NeedsOf(inst.Want, inst.Have)
	want, have := fleet.FlavorSize(u.given, inst), inst.Have.Nominal()
	if smaller := shrinkingDisks(have, want); smaller != "" {
		advice := "Take a flavor whose disks are at least as large"
		if inst.Want.Flavor.IsDerived() && want.DiskMiB < have.DiskMiB {
			advice = fmt.Sprintf("Write disk = %q or more into its block", spec.MiB(have.DiskMiB).Written())
		}
		u.draft.Fail(plan.Message{Code: plan.CodeSmallerDisk, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be resized to %s: %s, and disks never shrink",
				inst.Address(), inst.Want.Flavor.Short(), smaller),
			Detail: []string{advice + ", or list flavor in lifecycle.ignore_changes."}})
		return
	}
	if u.refuseAdoptedResize(inst, have, want) || !guard.CheckFlavor(u.given, u.draft, inst.Want) ||
		u.refuseGrowth(inst, want) {
		return
	}
	if inst.Domain != nil && (inst.Domain.Power == observed.PowerPaused || inst.Domain.Power == observed.PowerSaved) {
		guard.ReportWrongPower(u.draft, inst, "be resized", "running or stopped")
		return
	}
	z.Size = want.Union(inst.Have.Size)
	if inst.Want.KeepsOld() { // The old size stays reserved, so that a revert always fits.
		z.Size.KeptMiB = inst.Have.Size.DiskMiB + inst.Have.Size.EphemeralMiB + inst.Have.Size.SwapMiB
	} else {
		z.Size = z.Size.WithComputeOf(want)
	}
	z.Spare = z.Size.Minus(want)
	inst.Resize = z
}

// refuseGrowth refuses a resize for each disk that its pool can't enlarge.
func (u *Updater) refuseGrowth(inst *fleet.Instance, want state.Size) (refused bool) {
	sizes := map[string]int64{"root": want.DiskMiB, "ephemeral": want.EphemeralMiB, "swap": want.SwapMiB}
	for _, d := range inst.Have.Disks {
		if mib := sizes[d.Role]; mib > d.MiB() && guard.RefuseGrowth(u.given, u.draft, guard.Growth{
			Owner: inst.Address(), Source: inst.Source(), Host: inst.Have.Host,
			Pool: inst.Have.PoolOf(d), Path: d.Path, MiB: mib,
		}) {
			refused = true
		}
	}
	return refused
}

// shrinkingDisks describes the disks that would become smaller, or returns "".
func shrinkingDisks(have, want state.Size) string {
	var parts []string
	for _, d := range []struct {
		name      string
		have, now int64
	}{
		{"disk", have.DiskMiB, want.DiskMiB}, {"ephemeral", have.EphemeralMiB, want.EphemeralMiB},
		{"swap", have.SwapMiB, want.SwapMiB},
	} {
		if d.now < d.have {
			parts = append(parts, formatSizeChange(d.name, d.have, d.now))
		}
	}
	return strings.Join(parts, ", ")
}

// PlanResize plans the noted resize on the host with ordinal at, and reserves the new size in the future fleet.
func (u *Updater) PlanResize(inst *fleet.Instance, at int) {
	o := u.given.Occupant(inst.Have)
	o.Demand = schedule.Demand(inst)
	u.future.Reserve(at, inst.Address(), inst.Resize.Needs)
	u.future.Remove(at, o)
	u.future.Put(at, inst.Resize.Occupant(o))
	u.addResize(inst, at)
}

// PlanShrink plans the noted resize before any move, and frees the room that it gives back. The rest of the plan sees
// the instance at its new size.
func (u *Updater) PlanShrink(inst *fleet.Instance) {
	for _, j := range u.draft.JobsOf(inst.Address()) {
		if j.Op.Action == state.Stop { // The resize relies on it.
			j.Early = true
			inst.Assume(observed.PowerOff)
		}
	}
	j := u.addResize(inst, inst.Host.Ordinal)
	j.Early = true
	fleet.ApplyShrink(u.given, u.future, &j.Op)
	shrunk := *inst.Have
	shrunk.Size, shrunk.Spare, shrunk.Flavor = j.Op.Size, j.Op.Spare, j.Op.Flavor
	inst.Have, inst.Resize = &shrunk, nil
}

func (u *Updater) addResize(inst *fleet.Instance, at int) *draft.Job {
	cause := "flavor " + inst.Want.Flavor.Short()
	if inst.Want.Flavor.IsDerived() {
		cause = "its size"
	}
	j := u.draft.Act(inst, state.Resize, plan.ActUpdate,
		state.Reason{Code: plan.ReasonResize, Message: cause + draft.At(inst.Want.Source)})
	j.Change.Attributes, j.Change.From = inst.Resize.Diffs, u.hosts.All[at].Address()
	op := &j.Op
	op.Flavor, op.Size, op.Spare = inst.Want.Flavor, inst.Resize.Size, inst.Resize.Spare
	j.Change.Details = []string{"it is off: no interruption"}
	switch {
	case u.willBeOff(inst):
	case u.canResizeHot(inst, j):
		op.Kind = state.Hot
		j.Change.Details = []string{"while it runs"}
	default:
		j.Change.Action, j.Change.Interrupts = plan.ActRestart, true
		j.Change.Details = []string{draft.RestartDetail}
		if u.hotResizeFailed(inst) {
			j.Change.Details = append(j.Change.Details, "it couldn't be done while it runs")
		}
		op.Block = u.given.State.UpdateScope(inst.Want)
	}
	if inst.Want.KeepsOld() {
		op.Kind = state.Revertible
		j.Change.Details = append(j.Change.Details, "copies of its disks are kept until you confirm or revert it")
		if inst.Have.IsVolumeBacked() {
			j.Change.Details = append(j.Change.Details, "its boot volume is not copied, and keeps its data in a revert")
		}
	}
	return j
}

// memoryBlockMiB is the granularity at which Linux takes up hot-plugged memory.
const memoryBlockMiB = 128

// canResizeHot reports whether the whole resize can be applied while the guest runs.
func (u *Updater) canResizeHot(inst *fleet.Instance, resize *draft.Job) bool {
	changesPowerFirst := func(j *draft.Job) bool { return j != resize && j.ChangesPower() }
	have, want, d := inst.Have.Nominal(), fleet.FlavorSize(u.given, inst), inst.Domain
	if d == nil || d.Power != observed.PowerRunning || inst.Want.KeepsOld() || u.hotResizeFailed(inst) ||
		inst.Have.Assignment != nil || inst.Resize.Needs != nil ||
		slices.ContainsFunc(u.draft.JobsOf(inst.Address()), changesPowerFirst) {
		return false
	}
	grows := want.Union(have) == want
	adds := have.EphemeralMiB == 0 && want.EphemeralMiB > 0 || have.SwapMiB == 0 && want.SwapMiB > 0
	fits := want.VCPUs <= max(have.VCPUs, d.MostVCPUs) && want.MemoryMiB <= max(have.MemoryMiB, d.MostMiB)
	return grows && !adds && fits && (want.MemoryMiB-have.MemoryMiB)%memoryBlockMiB == 0
}

// hotResizeFailed reports whether an earlier hot resize to this flavor failed.
func (u *Updater) hotResizeFailed(inst *fleet.Instance) bool {
	return u.given.Failures(inst.Address(), state.Resize).HotFlavor == inst.Want.Flavor
}

// willBeOff reports whether the guest will be off when its resize starts.
func (u *Updater) willBeOff(inst *fleet.Instance) bool {
	if inst.Domain == nil {
		return inst.Have.Stopped
	}
	return !inst.Domain.Power.Active() ||
		slices.ContainsFunc(u.draft.JobsOf(inst.Address()), func(j *draft.Job) bool {
			return j.Op.Action == state.Stop
		})
}

// sizeChanges lists the differences between an instance's size and its flavor.
func (u *Updater) sizeChanges(inst *fleet.Instance) []plan.AttributeChange {
	if u.given.Index.Flavors[inst.Want.Flavor] == nil || inst.Want.Ignores("flavor") {
		return nil
	}
	needs, ok := guard.CheckNeeds(u.given, u.draft, inst.Want, inst.Have)
	if !ok {
		return nil
	}
	return u.diffSizes(inst.Have, fleet.FlavorSize(u.given, inst), needs, inst.Want.Flavor)
}

// diffSizes lists the differences between an instance and a size, preceded by the flavor if that differs too.
func (u *Updater) diffSizes(
	in *state.Instance, want state.Size, needs *hardware.Needs, now spec.Address,
) []plan.AttributeChange {
	have, was := in.Nominal(), in.Flavor
	var diffs []plan.AttributeChange
	if have.VCPUs != want.VCPUs {
		diffs = append(diffs, plan.AttributeChange{
			Name: "vcpus", Old: fmt.Sprint(have.VCPUs), New: fmt.Sprint(want.VCPUs),
		})
	}
	add := func(name string, old, now int64) {
		if old != now {
			old, now := formatAmounts(old, now)
			diffs = append(diffs, plan.AttributeChange{Name: name, Old: old, New: now})
		}
	}
	add("ram", have.MemoryMiB, want.MemoryMiB)
	add("disk", have.DiskMiB, want.DiskMiB)
	add("ephemeral", have.EphemeralMiB, want.EphemeralMiB)
	add("swap", have.SwapMiB, want.SwapMiB)
	diffs = append(diffs, hardwareChanges(in.Assignment.Asked(), needs)...)
	if len(diffs) > 0 && was != now && !u.given.Index.IsOwnResize(was, now) {
		diffs = append([]plan.AttributeChange{{Name: "flavor", Old: was.Short(), New: now.Short()}}, diffs...)
	}
	return diffs
}

// formatSizeChange formats a changed amount: "ram 2 -> 4 GiB".
func formatSizeChange(name string, old, now int64) string {
	a, b := formatAmounts(old, now)
	return name + " " + a + " -> " + b
}

// formatAmounts formats two amounts of MiB in a common unit, which only the second one carries.
func formatAmounts(old, now int64) (a, b string) {
	unit, per := " MiB", int64(1)
	if cmp.Or(old%1024, now%1024) == 0 {
		unit, per = " GiB", 1024
	}
	return fmt.Sprint(old / per), fmt.Sprint(now/per) + unit
}
