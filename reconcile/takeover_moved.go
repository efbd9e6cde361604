package reconcile

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hasGuest reports whether a domain is more than a definition: what runs or is paused somewhere is there, however old
// its stamp is.
func hasGuest(d *hypervisor.Domain) bool {
	return d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused
}

// movedByHand is what the record has of an instance, with the place and the disks of the domain that runs. Whoever
// moved that gave it no new stamp, so the record knows all else better, also what its volumes are called.
func (t *takeover) movedByHand(recorded, found *state.Instance) *state.Instance {
	moved := *recorded
	moved.Host, moved.Phase, moved.Why, moved.Disks = found.Host, found.Phase, found.Why, slices.Clone(found.Disks)
	for i := range moved.Disks {
		volume := &moved.Disks[i].Volume
		for _, v := range t.st.Volumes.All() {
			if volume.UUID != "" && v.UUID == volume.UUID {
				volume.Address = v.Address
			}
		}
	}
	return &moved
}

// leaveKnown drops what runs where the record has it, and nowhere else: there is nothing to record.
func (t *takeover) leaveKnown() {
	for uuid, f := range t.found {
		if f.known && len(f.active) == 1 {
			delete(t.found, uuid)
		}
	}
}

// outrank makes sure that what is recorded counts for more than any definition that was seen.
func (f *finding) outrank(generation uint64) {
	if generation > f.inst.Generation {
		f.inst.Generation, f.known = generation, false
	}
}
