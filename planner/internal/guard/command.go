package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// RefuseInRescue refuses a one-off command that needs the guest's own root disk, if it is rescued.
func RefuseInRescue(out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	return ask.Action != plan.AskUndelete && ask.Action != plan.AskStart && ask.Action != plan.AskStop &&
		RefuseRescued(out, inst, string(ask.Action))
}

// RefuseReboot refuses to restart a guest that is locked or doesn't run.
func RefuseReboot(out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	if RefuseLocked(out, inst, inst.Want.Locked, "reboot") {
		return true
	}
	if stop := inst.Have.RecordedStop; stop != nil {
		out.Fail(plan.Message{Code: plan.CodeRecordedStop, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be rebooted while its stop is recorded: %s starts it",
				inst.Address(), advise.Command("start %s", inst.Address()))})
		return true
	}
	if power := inst.Domain.Power; power == observed.PowerRunning || ask.Hard && power == observed.PowerPaused {
		return false
	}
	ReportWrongPower(out, inst, "be rebooted", "running")
	return true
}

// RefuseRebuild refuses a rebuild that the guest or its block rules out, whatever the image and the host.
func RefuseRebuild(out *draft.Draft, inst *fleet.Instance) bool {
	return RefuseAdopted(out, inst, "be rebuilt", "it has no image") || RefuseBlankRebuild(out, inst) ||
		RefuseLocked(out, inst, inst.Want.Locked, "rebuild") || RefuseRescued(out, inst, "be rebuilt") ||
		RefuseUnconfirmed(out, inst, "be rebuilt") || refuseProtectedRoot(out, inst) ||
		refuseHeldMemory(out, inst, "be rebuilt")
}

// RefuseRestore refuses a restore on the guest's own host that the guest or its block rules out, whatever the source.
// It names a lock and prevent_destroy together, because each takes an apply to lift.
func RefuseRestore(out *draft.Draft, inst *fleet.Instance) bool {
	refused := RefuseLocked(out, inst, inst.Want.Locked, "restore") || RefuseUnconfirmed(out, inst, "be restored") ||
		refuseHeldMemory(out, inst, "be restored")
	return RefuseReplacingDisks(out, inst) || refused
}

// RefuseReplacingDisks refuses a restore, on any host, if the guest's disks can't or mustn't be replaced.
func RefuseReplacingDisks(out *draft.Draft, inst *fleet.Instance) bool {
	if RefuseObstacle(out, inst, state.CanCopyDisks) {
		return true
	}
	if !inst.Want.Lifecycle.PreventDestroy {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodePreventDestroy, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s can't be restored: it has prevent_destroy", inst.Address()),
		Detail: []string{
			"A restore replaces disks. Apply lifecycle.prevent_destroy = false, or restore under another address.",
		}})
	return true
}

// refuseHeldMemory refuses to replace disks under a guest that is paused or suspended.
func refuseHeldMemory(out *draft.Draft, inst *fleet.Instance, action string) bool {
	if inst.IsRunningOrStopped() {
		return false
	}
	ReportWrongPower(out, inst, action, "running or stopped")
	return true
}

// RefuseBlankRebuild refuses a rebuild from or to an empty disk, and reports whether it did. The system on such a disk
// exists nowhere else, and a line that is added or lost in an edit must not discard it.
func RefuseBlankRebuild(out *draft.Draft, inst *fleet.Instance) bool {
	m := plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source()}
	switch {
	case inst.Have.IsVolumeBacked():
		m.Summary = fmt.Sprintf("%s can't be rebuilt: it boots from %s, and a volume is filled only once",
			inst.Address(), inst.Have.BootVolume())
		m.Detail = []string{`Apply state = "shelved", then let it come back with a new boot volume.`}
	case inst.Have.IsBlank():
		m.Summary = fmt.Sprintf("%s can't be rebuilt: it was installed on an empty disk, not built from an image",
			inst.Address())
		m.Detail = []string{"Keep its block without image. To install it again, add a cdrom and " +
			`boot_order = ["cdrom", "disk"].`, "For a guest from an image, add an instance under another name."}
	case inst.Want.IsBlank() && !inst.Want.Ignores("image"):
		m.Summary = fmt.Sprintf("%s was built from %s, and its block has no image now", inst.Address(), inst.Have.Image)
		m.Detail = []string{"Put the line back, or list image in lifecycle.ignore_changes.",
			"For an empty disk, add an instance under another name."}
	default:
		return false
	}
	out.Fail(m)
	return true
}

// refuseProtectedRoot refuses to rebuild an instance with prevent_destroy, because a rebuild destroys the contents of
// its root disk.
func refuseProtectedRoot(out *draft.Draft, inst *fleet.Instance) bool {
	if !inst.Want.Lifecycle.PreventDestroy {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodePreventDestroy, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s has prevent_destroy: it is not rebuilt", inst.Address()),
		Detail: []string{
			"A rebuild replaces its root disk. To keep that when its image changes, write " +
				"`lifecycle { ignore_changes = [image] }`.",
			"Otherwise take the change back, or set lifecycle.prevent_destroy = false.",
		}})
	return true
}
