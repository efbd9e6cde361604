package observed

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Verdict is the result of inspecting a guest before a move.
type Verdict struct {
	Obstacles state.Obstacles
	// Volumes holds the obstacles to moving each attached volume out of its pool, by path.
	Volumes map[string]state.Obstacles
	// Barred holds the hosts that can't take the guest, each with a clause to follow its name. A host that is missing
	// may not have been asked.
	Barred map[spec.Address]string
	// Allocated holds, by the path of a disk, the bytes of its file and then of each backing file.
	Allocated map[string][]int64
	// Preallocated lists the paths of the disks whose whole virtual size a live migration sends.
	Preallocated []string
	// MTUs holds the MTUs that an adopted guest gives its taps, by MAC.
	MTUs map[string]int
}
