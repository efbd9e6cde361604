package inplace

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
)

// refuseAdoptedResize refuses a size that an adopted guest's definition can't be given.
func (u *Updater) refuseAdoptedResize(inst *fleet.Instance, have, want state.Size) bool {
	root := fleet.RootDisk(inst.Have)
	needs, _ := u.given.NeedsOf(inst.Want, inst.Have)
	switch {
	case inst.Have.Found == nil:
		return false
	case needs != nil:
		return guard.RefuseAdopted(u.draft, inst, "get pinned CPUs, NUMA cells, huge pages or devices from a flavor",
			"it keeps those of its own definition")
	case want.EphemeralMiB > 0 || want.SwapMiB > 0:
		return guard.RefuseAdopted(u.draft, inst, "get an ephemeral or swap disk", "attach a volume instead")
	case want.DiskMiB > have.DiskMiB && root != nil && root.Borrowed:
		return guard.RefuseAdopted(u.draft, inst, "have its root disk grown",
			root.Path+" isn't a file of its own; grow that yourself first")
	}
	return want.VCPUs != have.VCPUs && guard.RefuseObstacle(u.draft, inst, state.CanSetCPUs) ||
		want.MemoryMiB != have.MemoryMiB && guard.RefuseObstacle(u.draft, inst, state.CanSetRAM)
}
