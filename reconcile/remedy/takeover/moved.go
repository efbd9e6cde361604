package takeover

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hasGuest reports whether a domain is running or paused. That proves the guest's location, however old the stamp is.
func hasGuest(d *hypervisor.Domain) bool {
	return d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused
}

// hasFinishedSince reports whether a guest runs on the result of an operation that was open when an archive was saved.
// Such an operation has already raised the recorded generation, so only the disks show that the stamp is newer.
func (t *takeover) hasFinishedSince(recorded, stamped *state.Instance, d *hypervisor.Domain) bool {
	runsAsStamped := hasGuest(d) && stamped.HasDisks(d.Disks) && (d.Next == nil || stamped.HasDisks(d.Next.Disks))
	if !runsAsStamped || recorded.HasDisks(d.Disks) || !t.isFree(recorded.Address) ||
		stamped.Host != recorded.Host || stamped.Generation != recorded.Generation {
		return false
	}
	for _, op := range t.st.Operations.All() {
		if op.Instance == recorded.Address && op.Phase == state.Failed &&
			strings.HasSuffix(op.Error, state.OutcomeUnknown) {
			return true
		}
	}
	return false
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
