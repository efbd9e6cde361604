package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Rebuilt is the kind of a revert that takes a rebuild back: the instance goes on from the root disk that the trash has
// of it, and the one that it has now goes there instead.
const Rebuilt Kind = "rebuilt"

// BuiltFrom is what a root disk was built from.
type BuiltFrom struct {
	Image    spec.Address `json:"image"`
	Digest   string       `json:"digest,omitempty"`
	Source   string       `json:"source,omitempty"`
	Checksum string       `json:"checksum,omitempty"`
	Written  string       `json:"written,omitempty"`
}

// BuiltFrom returns what the root disk of an instance was built from.
func (in *Instance) BuiltFrom() BuiltFrom {
	return BuiltFrom{in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten}
}

// From returns the record of an instance as if its root disk had been built from that.
func (in *Instance) From(b BuiltFrom) *Instance {
	c := *in
	c.Image, c.ImageDigest, c.ImageSource, c.ImageChecksum, c.ImageWritten = b.Image, b.Digest, b.Source,
		b.Checksum, b.Written
	return &c
}

// Replaced reports whether the trash has a root disk here that an instance can go on from: a rebuild took it, or the
// end of one that was taken back. It is the instance's of that UUID, whatever that is called by now.
func (trash *Trash) Replaced() bool {
	return trash.Was != nil && trash.ID != trash.UUID && len(trash.Disks) == 1 && trash.Disks[0].Role == "root"
}

// keepWayBack notes of a root disk that an operation has replaced what it was built from: with that it can come back.
func (t *transition) keepWayBack(op *Operation, in *Instance) {
	if t.Level < LevelContent || in == nil || op.Action != Rebuild && op.Kind != Rebuilt {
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

// replacedRoot returns the root disk in the trash that a revert is about, when the instance can go on from it now.
func (t *transition) replacedRoot(op *Operation) (*Trash, *Refusal) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return nil, refuse(WrongPhase, "%s is not in the record", op.Instance)
	}
	trash, refused := t.undeletable(op.Trash)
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

// completeTakeBack has the trash keep the disk that somebody wants back.
func (t *transition) completeTakeBack(op *Operation) *Refusal {
	if op.Kind != Rebuilt {
		return nil
	}
	if refused := t.needs(LevelContent); refused != nil {
		return refused
	}
	trash, refused := t.replacedRoot(op)
	if refused == nil {
		wanted := *trash
		t.keepLonger(&wanted, trash.Was.TrashRetention)
	}
	return refused
}

// diskIsKept checks once more that what a revert goes back to is there.
func (t *transition) diskIsKept(op *Operation) *Refusal {
	if op.Kind != Rebuilt {
		return nil
	}
	_, refused := t.replacedRoot(op)
	return refused
}

// beginTakeBack notes what the instance will be: it may have got a volume since that was planned.
func (t *transition) beginTakeBack(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	trash, _ := t.Trash.Get(op.Trash)
	op.From, op.Pool, op.Build = in.Host, in.Pool, in.onRoot(trash)
}

// onRoot returns the record of an instance as it will be on the root disk that the trash has of it. It is as large as
// the one that it has.
func (in *Instance) onRoot(trash *Trash) *Instance {
	b, now := *in.From(trash.Was.BuiltFrom()), in.BuiltFrom()
	b.ImageProperties = trash.Was.ImageProperties
	if b.TakenBack = nil; trash.Was.BuiltFrom() != now {
		b.TakenBack = &now // or the next plan would build it again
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

// tookBack takes the disk out of the trash that an instance runs on again. The image of that may have left the spec:
// its machine has to stay what it was.
func (t *transition) tookBack(op *Operation) {
	trash, kept := t.Trash.Get(op.Trash)
	old, there := t.Instances.Get(string(op.Instance))
	if !kept || !there {
		return
	}
	t.Trash = t.Trash.Without(op.Trash)
	in := *old
	in.ImageProperties = trash.Was.ImageProperties
	t.setInstance(&in)
}

// builtAnew ends the memory of a rebuild that was taken back.
func (t *transition) builtAnew(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && in.TakenBack != nil {
		fresh := *in
		fresh.TakenBack = nil
		t.setInstance(&fresh)
	}
}

// ComesBack returns the operation that isn't finished and that something in the trash is to come back by, nil when
// there is none.
func (st State) ComesBack() func(*Trash) *Operation {
	by := map[string]*Operation{}
	for _, op := range st.Operations.All() {
		if op.Phase.Final() {
			continue
		}
		switch {
		case op.Kind == Rebuilt:
			by[op.Trash] = op
		case op.Kind == Undelete && op.Build != nil:
			by[op.Build.UUID] = op
		case op.Kind == Undelete && op.Volume != nil:
			by[op.Volume.UUID] = op
		}
	}
	return func(trash *Trash) *Operation { return by[trash.ID] }
}

// Name is what people call something in the trash, when its address is that of several: the operation that put it
// there.
func (trash *Trash) Name() string {
	return cmp.Or(trash.Operation, trash.ID[:min(8, len(trash.ID))])
}
