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
