package state

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Kept is what there is of an instance from before a resize that nobody has confirmed yet: copies of its disks, as they
// were when its guest had been shut down for it. The instance's size counts them, and of memory and vCPUs the larger of
// both sizes, so that there is always a way back.
type Kept struct {
	Flavor spec.Address `json:"flavor"`
	Size   Size         `json:"size"`
	Spare  Size         `json:"spare,omitzero"`
	Disks  []Disk       `json:"disks"`
	At     time.Time    `json:"at"` // when the resize was done
}

// Confirmed returns the record of an instance as it is without what was kept from before its last resize.
func (in *Instance) Confirmed() *Instance {
	if in.Kept == nil {
		return in
	}
	c, size := *in, in.Nominal()
	c.Kept = nil
	c.Size.VCPUs, c.Size.MemoryMiB, c.Size.KeptMiB = size.VCPUs, size.MemoryMiB, 0
	c.Spare.VCPUs, c.Spare.MemoryMiB, c.Spare.KeptMiB = 0, 0, 0
	return &c
}

// BeforeResize returns the record of an instance as it was before its last resize, on the copies that were kept.
func (in *Instance) BeforeResize() *Instance {
	b, was := *in, in.Nominal()
	b.Kept, b.Disks, b.Reverted = nil, nil, &was // the domain's stamp has it too, for who loses the record
	b.Flavor, b.Size, b.Spare = in.Kept.Flavor, in.Kept.Size, in.Kept.Spare
	b.Disks = append(b.Disks, in.Kept.Disks...)
	for _, d := range in.Disks {
		if d.Role == "config" || d.IsVolume() {
			b.Disks = append(b.Disks, d)
		}
	}
	return &b
}

// KeptAllows reports whether an operation may be done to an instance of which something is kept. What moves or
// exchanges its disks would leave the copies behind.
func (in *Instance) KeptAllows(op *Operation) bool {
	if in.Kept == nil {
		return op.Action != Confirm && (op.Action != Revert || op.Kind == Rebuilt)
	}
	switch op.Action {
	case Resize, Rebuild, Rescue, Shelve:
		return false
	case Revert:
		return op.Kind != Rebuilt
	case Migrate:
		return in.Pool.Shared || op.Kind == RebuildElsewhere
	}
	return true
}

func (t *transition) keptAllows(op *Operation) *Refusal {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && !in.KeptAllows(op) {
		if in.Kept == nil {
			return refuse(WrongPhase, "%s has no resize to %s", op.Instance, op.Action)
		}
		return refuse(WrongPhase, "%s can't %s: its last resize waits to be confirmed or reverted",
			op.Instance, op.Action)
	}
	return nil
}

// beginRevert notes what the instance will be: it may have been moved, or got a volume, since that was planned.
func (t *transition) beginRevert(op *Operation) {
	if op.Kind == Rebuilt {
		t.beginTakeBack(op)
		return
	}
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool, op.Build = in.Host, in.Pool, in.BeforeResize()
}

// dropKept puts what was kept from before a resize into the trash.
func (t *transition) dropKept(op *Operation, in *Instance) *Instance {
	if in.Kept != nil {
		t.throwAway(op, in, in.Kept.Disks)
	}
	return in.Confirmed()
}
