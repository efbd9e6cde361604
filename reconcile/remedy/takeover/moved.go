package takeover

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hasGuest reports whether a domain is running or paused. That proves the guest's location, however old the stamp is.
func hasGuest(d *hypervisor.Domain) bool {
	return d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused
}

// mergeMovedByHand returns the recorded instance with the host and disks of the domain that was found. A manual
// migration writes no new stamp, so the record is more current in everything else, including the addresses of volumes.
func (t *takeover) mergeMovedByHand(recorded, found *state.Instance) *state.Instance {
	moved := *recorded
	moved.Host, moved.Phase, moved.Why, moved.Disks = found.Host, found.Phase, found.Why, slices.Clone(found.Disks)
	moved.SetAssignments(found.Assignments())
	if moved.Found != nil { // The stamp may be older than its disks. Without a digest, it is inspected again.
		moved.Found = &state.Found{Document: moved.Found.Document, TPM: moved.Found.TPM}
	}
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

// skipUnchanged drops instances that are active only on their recorded host, because there is nothing to record.
func (t *takeover) skipUnchanged() {
	for uuid, f := range t.found {
		if f.asRecorded && len(f.active) == 1 {
			delete(t.found, uuid)
		}
	}
}

// raiseGeneration raises the instance's generation to at least the given one, so that the record ends up ahead of every
// definition that was seen.
func (f *foundInstance) raiseGeneration(generation uint64) {
	if generation > f.inst.Generation {
		f.inst.Generation, f.asRecorded = generation, false
	}
}
