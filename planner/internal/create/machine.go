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

// formerMachine returns the machine type of the guest whose backup or snapshot is to fill a new one, or "". The host
// must have it, and the block must ask for no other.
func (c *Creator) formerMachine(in *spec.Instance, h *fleet.Host, wanted string) string {
	var shape *state.Shape
	if r := c.revivals[in.Address]; r != nil {
		shape = r.Backup.Guest.Shape
	} else if !c.given.IsToBeFilled(in.Address) {
		return ""
	} else if b, ok := c.given.State.Backups.Get(c.given.Options.EmptyFor); ok {
		shape = b.Guest.Shape
	} else if s, _ := c.given.State.SnapshotIn(in.Address.Tenant(), c.given.Options.EmptyFor); s != nil &&
		s.Guest != nil {
		shape = s.Guest.Shape
	}
	offered := compat.MachineTypes(compat.Capability(h.Inventory(), h.Spec, compat.CapabilityMachineTypes))
	if shape == nil || !offered.HasVersion(cmp.Or(wanted, h.Inventory().Machine), shape.Machine) ||
		wanted != "" && !offered.IsAlias(wanted) {
		return ""
	}
	return shape.Machine
}
