package observed

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Verdict is what a closer look has found out about a guest that is to move.
type Verdict struct {
	Obstacles state.Obstacles
	// Volumes holds what keeps an attached volume in its pool, by its path.
	Volumes map[string]state.Obstacles
	// Barred holds the hosts that can't take the guest, each with a clause to follow its name. A host that is missing
	// may not have been asked.
	Barred map[spec.Address]string
}
