package create

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/spec"
)

// machineKey holds all that the machine type of a new instance depends on.
type machineKey struct {
	origin compat.Host
	zone   spec.Address
	wanted string
}

// chooseMachine returns the machine type with which a new instance on h can move to the other hosts that it may use.
// wanted is its image's hw_machine_type.
func (c *Creator) chooseMachine(in *spec.Instance, h *fleet.Host, wanted string) string {
	if compat.Capability(h.Inventory(), h.Spec, compat.CapabilityMachineTypes) == "" {
		return cmp.Or(wanted, h.Inventory().Machine)
	}
	key := machineKey{compat.Describe(h.Inventory(), h.Spec), in.Zone, wanted}
	machine, known := c.machines[key]
	if !known {
		groups := compat.Groups(c.given.Spec, in.Zone, func(a spec.Address) *state.Inventory {
			return c.hosts.Get(a).Inventory()
		})
		machine = compat.CommonMachine(key.origin, compat.Destinations(key.origin, groups), wanted)
		c.machines[key] = machine
	}
	return machine
}
