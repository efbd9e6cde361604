package relocate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnPaused announces the paused guests that the driver lets run for an instant, as it does before a live migration
// and before a volume grows. The jobs must be in order.
func WarnPaused(out *draft.Draft, found *diff.Result) {
	paused := map[spec.Address]bool{}
	// A requested move is only in Moves, and another stack's guest only in Drains.
	for _, list := range slices.AppendSeq([][]*fleet.Instance{found.Kept, found.Moves}, maps.Values(found.Drains)) {
		for _, inst := range list {
			d := inst.Domain
			if d != nil && d.Power == observed.PowerPaused && d.PauseReason != observed.PausedByIOError {
				paused[inst.Address()] = true
			}
		}
	}
	for _, j := range out.Jobs {
		switch op := &j.Op; {
		case j.Dropped:
		case op.Action == state.Pause, op.Action == state.Resume:
			paused[op.Instance] = op.Action == state.Pause
		case j.Approved, !paused[op.Instance]:
		case op.Action == state.GrowVolume, op.Action == state.MoveDisks && op.Instance != "",
			op.Action == state.Migrate && op.Kind == state.Live:
			delete(paused, op.Instance) // One warning per guest is enough.
			out.Warn(plan.Message{Code: plan.CodePausedRuns, Address: op.Instance,
				Summary: fmt.Sprintf("%s is paused, but will run for an instant", op.Instance),
				Detail:  []string{"QEMU could otherwise crash when it moves the guest or grows its volume."}})
		}
	}
}

// isPausedForCopy reports whether the driver pauses a guest during its live migration, as it does with emulated guests
// on a QEMU that could lose their writes; see hypervisor.LosesWrites. An encrypted migration has no post-copy.
func (r *relocator) isPausedForCopy(m *move) bool {
	const keepsWritesSince = 9_000_000
	inst, to, settings := m.inst, r.hosts.All[m.to].Spec, &r.given.Spec.Migration
	isPostCopy := settings.OnTimeout == spec.PostCopy && !settings.Encrypts(cmp.Or(inst.Host.Spec, to), to)
	if inst.Have.VirtType != "qemu" || settings.MaxDowntimeMs > 0 || isPostCopy {
		return false
	}
	qemu, known := compat.ParseVersion(inst.Host.Observed.Inventory.Capabilities["hypervisor_version"])
	return known && qemu < keepsWritesSince
}
