package observed

import "path"

// Absence holds the recorded files that the listing of a pool lacked. They are lost, or their storage isn't mounted.
type Absence struct {
	Names map[string]bool
	Bare  bool // the pool has no file of novaplan's at all, like a mount point or a new disk
}

// Lacks reports whether the host has looked for a recorded file in vain. h may be nil.
func (h *Host) Lacks(file string) bool {
	return h != nil && len(h.Absent) > 0 && h.Absent[path.Dir(file)].Names[path.Base(file)]
}

// LooksUnmounted reports whether a pool has lost every file of the fleet, as an empty mount point has.
func (h *Host) LooksUnmounted(pool string) bool {
	return h != nil && h.Absent[pool].Bare && len(h.Absent[pool].Names) > 0
}

// UnmountedClause follows the name of such a pool.
const UnmountedClause = "looks unmounted, because none of its disks is there: mount it, or restore or remove what was lost"
