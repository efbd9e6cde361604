package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Rebuilt is the kind of a revert that undoes a rebuild or a restore. It swaps disks of the instance with the old ones
// in the trash.
const Rebuilt Kind = "rebuilt"

// BuiltFrom identifies the image that a root disk was built from.
type BuiltFrom struct {
	Image    spec.Address `json:"image"`
	Digest   string       `json:"digest,omitempty"`
	Source   string       `json:"source,omitempty"`
	Checksum string       `json:"checksum,omitempty"`
	Written  string       `json:"written,omitempty"`
}

// BuiltFrom returns the image that the instance's root disk was built from.
func (in *Instance) BuiltFrom() BuiltFrom {
	return BuiltFrom{in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten}
}

// From returns a copy of the instance as if its root disk had been built from b.
func (in *Instance) From(b BuiltFrom) *Instance {
	c := *in
	c.Image, c.ImageDigest, c.ImageSource, c.ImageChecksum, c.ImageWritten = b.Image, b.Digest, b.Source,
		b.Checksum, b.Written
	return &c
}

// Replaced reports whether the entry is a root disk that an instance can revert to, left by a rebuild or by the revert
// of one. It belongs to the instance with the entry's UUID, which may have been renamed since.
func (trash *Trash) Replaced() bool {
	return trash.Was != nil && trash.ID != trash.UUID && trash.hasOneDisk() && trash.Disks[0].Role == "root"
}

// makeRootRestorable stores the old instance in the trash entry of a replaced root disk. A revert needs its image.
func (t *transition) makeRootRestorable(op *Operation, in *Instance) {
	if t.Level < levelContent || in == nil ||
		op.Action != RebuildOrRestore && op.Kind != Rebuilt && !t.leavesRevertibleDisks(op) {
		return
	}
	old, ok := t.Trash.Get(in.UUID + "-" + op.ID)
	if !ok {
		return
	}
	trash, was := *old, *in
	was.Disks, was.Kept, was.TakenBack = nil, nil, nil
	trash.Was = &was
	t.Trash = t.Trash.With(trash.ID, &trash)
}

// findReplacedRoot returns the trash entry that a revert restores, or a refusal if the instance cannot use it now.
func (t *transition) findReplacedRoot(op *Operation) (*Trash, *Refusal) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return nil, refuse(WrongPhase, "%s is not in the record", op.Instance)
	}
	trash, refused := t.findRestorableTrash(op.Trash)
	switch {
	case refused != nil:
		return nil, refused
	case !trash.Replaced() || trash.UUID != in.UUID:
		return nil, refuse(Invalid, "operation %s: %s in the trash is no root disk of %s", op.ID, op.Trash, op.Instance)
	case PoolKey(trash.Host, trash.Pool) != PoolKey(in.Host, in.Pool):
		return nil, refuse(WrongPhase, "the root disk from before is on %s, %s is on %s",
			trash.Host, op.Instance, in.Host)
	}
	return trash, nil
}

// prepareRebuildRevert extends the retention of the root disk that a revert will restore.
func (t *transition) prepareRebuildRevert(op *Operation) *Refusal {
	if op.Kind != Rebuilt {
		return nil
	}
	if len(op.Swaps) > 0 {
		return t.prepareSwaps(op)
	}
	if refused := t.requireLevel(levelContent); refused != nil {
		return refused
	}
	trash, refused := t.findReplacedRoot(op)
	if refused == nil {
		wanted := *trash
		t.extendRetention(&wanted, trash.Was.TrashRetention)
	}
	return refused
}

// checkReplacedRoot checks at start time that the disks to revert to are still available.
func (t *transition) checkReplacedRoot(op *Operation) (refused *Refusal) {
	switch {
	case len(op.Swaps) > 0:
		_, refused = t.findSwaps(op)
	case op.Kind == Rebuilt:
		_, refused = t.findReplacedRoot(op)
	}
	return refused
}

// beginRebuildRevert computes the reverted instance at start time, because it may have gained a volume since planning.
func (t *transition) beginRebuildRevert(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool = in.Host, in.Pool
	if len(op.Swaps) > 0 {
		op.Swaps, _ = t.findSwaps(op)
		op.Build = t.withSwaps(in, op.Swaps)
	} else {
		trash, _ := t.Trash.Get(op.Trash)
		op.Build = in.withRootDisk(trash)
	}
	if op.Trash != "" {
		t.spareRoot(op.Build)
	}
}

// withRootDisk returns a copy of the instance that uses the root disk in trash, grown to the size of the current one.
func (in *Instance) withRootDisk(trash *Trash) *Instance {
	b, now := *in.From(trash.Was.BuiltFrom()), in.BuiltFrom()
	b.ImageProperties, b.FirstBoot = trash.Was.ImageProperties, trash.Was.FirstBoot
	b.KeepsProperties, b.RootOrigin = trash.Was.KeepsProperties, trash.Was.RootOrigin
	b.TakenBack = nil
	if trash.Was.BuiltFrom() != now {
		b.TakenBack = &now // keeps the next plan from repeating the rebuild
	}
	root := trash.Disks[0]
	b.Disks = slices.Clone(in.Disks)
	for i := range b.Disks {
		if b.Disks[i].Role == root.Role {
			root.Bytes = max(root.Bytes, b.Disks[i].Bytes)
			b.Disks[i] = root
		}
	}
	return &b
}

// recordRebuildRevert removes the restored disks from the trash. It also restores the image properties, because the
// image may have left the spec and the virtual hardware must stay the same.
func (t *transition) recordRebuildRevert(op *Operation) {
	trash, kept := t.Trash.Get(op.Trash)
	t.recordSwaps(op)
	old, there := t.Instances.Get(string(op.Instance))
	if !kept || !there {
		return
	}
	t.Trash = t.Trash.Without(op.Trash)
	in := *old
	in.ImageProperties, in.KeepsProperties = trash.Was.ImageProperties, trash.Was.KeepsProperties
	t.setInstance(&in)
}

// clearTakenBack forgets a reverted rebuild once the instance has been rebuilt again.
func (t *transition) clearTakenBack(op *Operation) {
	if op.Kind == Restore && t.Level >= levelRealSize {
		return
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && in.TakenBack != nil {
		fresh := *in
		fresh.TakenBack = nil
		t.setInstance(&fresh)
	}
}

// ComesBack returns a function that finds the open operation which restores a trash entry, or nil if there is none.
func (st State) ComesBack() func(*Trash) *Operation {
	by := map[string]*Operation{}
	for op := range st.Open() {
		switch {
		case op.Kind == Rebuilt:
			for _, id := range op.RevertedTrash() {
				by[id] = op
			}
		case op.Kind == Undelete && op.Build != nil:
			by[op.Build.UUID] = op
		case op.Kind == Undelete && op.Volume != nil:
			by[op.Volume.UUID] = op
		}
	}
	return func(trash *Trash) *Operation { return by[trash.ID] }
}

// Name returns a short name that distinguishes trash entries of one address: the id of the operation that made the
// entry, or else a prefix of its own id.
func (trash *Trash) Name() string {
	return cmp.Or(trash.Operation, trash.ID[:min(8, len(trash.ID))])
}
