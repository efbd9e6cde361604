package state

import (
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Kept is the state of an instance before an unconfirmed resize, with copies of its disks taken after the guest was
// shut down. The instance's Size includes the copies and the larger of the old and new memory and vCPUs, so a revert
// always fits.
type Kept struct {
	Flavor spec.Address `json:"flavor"`
	Size   Size         `json:"size"`
	Spare  Size         `json:"spare,omitzero"`
	Disks  []Disk       `json:"disks"`
	At     time.Time    `json:"at"` // when the resize was done
	// Assignment stays held for a revert.
	Assignment *hardware.Assignment `json:"assignment,omitempty"`
	// Source is set if a cold migration waits instead of a resize. Disks and Assignment are then empty.
	Source *KeptSource `json:"source,omitempty"`
}

// Assignments returns what the instance holds on its host: for itself, and for the revert of a resize.
func (in *Instance) Assignments() (own, kept *hardware.Assignment) {
	if in.Kept != nil {
		kept = in.Kept.Assignment
	}
	return in.Assignment, kept
}

// SetAssignments replaces Assignments in a copy of an instance.
func (in *Instance) SetAssignments(own, kept *hardware.Assignment) {
	in.Assignment = own
	if in.Kept != nil && in.Kept.Source == nil {
		in.Kept = new(*in.Kept)
		in.Kept.Assignment = kept
	}
}

// Confirmed returns the instance as it is after its last resize is confirmed.
func (in *Instance) Confirmed() *Instance {
	if in.Kept == nil {
		return in
	}
	c, size := *in, in.Nominal()
	c.Kept = nil
	c.Size, c.Spare = c.Size.WithComputeOf(size), c.Spare.WithComputeOf(Size{})
	c.Size.KeptMiB, c.Spare.KeptMiB = 0, 0
	return &c
}

// BeforeResize returns the instance as it was before its last resize, using the kept disks.
func (in *Instance) BeforeResize() *Instance {
	b, was := *in, in.Nominal()
	b.Kept, b.Disks, b.Reverted = nil, nil, &was // also in the domain's stamp, in case the record is lost
	b.Flavor, b.Size, b.Spare = in.Kept.Flavor, in.Kept.Size, in.Kept.Spare
	b.Assignment = in.Kept.Assignment
	b.Disks = append(b.Disks, in.Kept.Disks...)
	for _, d := range in.Disks {
		if d.Role == "config" || d.IsVolume() {
			b.Disks = append(b.Disks, d)
		}
	}
	return &b
}

// KeptAllows reports whether op is compatible with the instance's resize state. An unconfirmed resize rules out
// operations that move or exchange disks, which would leave the copies behind.
func (in *Instance) KeptAllows(op *Operation) bool {
	source := in.KeptSource()
	if op.Reverts {
		return source != nil && source.Host == op.To
	}
	if in.Kept == nil {
		return op.Action != Confirm && (op.Action != Revert || op.Kind == Rebuilt)
	}
	switch op.Action {
	case Resize, Rescue, Shelve:
		return false
	case RebuildOrRestore: // The source may have the only data that is left, and a revert needs a guest to begin with.
		return source != nil && op.Recovery != nil && len(op.Recovery.LeavingDisks(in)) == 0
	case Revert:
		return op.Kind != Rebuilt && source == nil
	case MoveDisks:
		return op.Volume != nil
	case Migrate:
		return in.Pool.Shared && (source != nil || !op.KeepsSource) || op.Kind.LeavesDisks()
	}
	return true
}

func (t *transition) checkResizeState(op *Operation) *Refusal {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && !in.KeptAllows(op) {
		if in.Kept == nil {
			return refuse(WrongPhase, "%s has no resize to %s", op.Instance, op.Intent())
		}
		return refuse(WrongPhase, "%s can't %s: its last %s waits to be confirmed or reverted",
			op.Instance, op.Action, in.Kept.Noun())
	}
	return nil
}

// beginRevert computes the reverted instance at start time, because the instance may have migrated or gained a volume
// since planning.
func (t *transition) beginRevert(op *Operation) {
	if op.Kind == Rebuilt {
		t.beginRebuildRevert(op)
		return
	}
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool, op.Build = in.Host, in.Pool, in.BeforeResize()
}

// trashKeptDisks moves the disks kept for a revert to the trash and returns the instance without them.
func (t *transition) trashKeptDisks(op *Operation, in *Instance) *Instance {
	if in.Kept != nil && (len(in.Kept.Disks) > 0 || !in.IsVolumeBacked()) {
		t.trashDisks(op, in, in.Kept.Disks)
	}
	t.trashKeptSource(op.ID, in, nil)
	return in.Confirmed()
}
