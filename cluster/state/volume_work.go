package state

import (
	"cmp"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/spec"
)

// completeVolume checks what an operation says of the volume that it is about, and fixes the identity of a new one.
func (t *transition) completeVolume(op *Operation, c *Approve) *Refusal {
	if refused := t.needs(LevelLifecycle); refused != nil {
		return refused
	}
	if op.Volume == nil || op.Volume.Address == "" || op.Volume.Bytes <= 0 {
		return refuse(Invalid, "operation %s: a %s needs the record of a volume", op.ID, op.Action)
	}
	switch {
	case op.Action != CreateVolume:
		return nil
	case op.Kind == Undelete:
		return t.completeUndeletedVolume(op)
	}
	v := *op.Volume
	lives, _ := t.Lives.Get(string(v.Address))
	if v.Incarnation <= lives {
		return refuse(Stale, "%s has had %d lives, %d can't begin", v.Address, lives, v.Incarnation)
	}
	if _, err := uuid.Parse(v.UUID); err != nil || v.Path == "" || op.To == "" {
		return refuse(Invalid, "operation %s: a new volume needs a UUID, a path and a host, not %q, %q, %q",
			op.ID, v.UUID, v.Path, op.To)
	}
	v.Host, v.Making, v.Instance, v.Grows = op.To, true, "", 0
	v.Stack = cmp.Or(v.Stack, c.Stack)
	op.Volume = &v
	return nil
}

// volumeInPlace checks that the volume of an operation is as that believes it to be.
func (t *transition) volumeInPlace(op *Operation) *Refusal {
	v, exists := t.Volumes.Get(string(op.Volume.Address))
	if op.Action == CreateVolume {
		if exists {
			return refuse(WrongPhase, "%s is in the record already", v.Address)
		}
		if op.Kind == Undelete {
			if _, refused := t.undeletable(op.Volume.UUID); refused != nil {
				return refused
			}
			for _, other := range t.Volumes.All() {
				if other.UUID == op.Volume.UUID {
					return refuse(WrongPhase, "the file of %s is in use again, as %s", op.Volume.Address, other.Address)
				}
			}
		}
		return t.spaceForVolume(op, op.Volume.MiB())
	}
	switch {
	case !exists || v.UUID != op.Volume.UUID:
		return refuse(WrongPhase, "%s is not in the record as %s", op.Volume.Address, op.Volume.UUID)
	case v.Making:
		return refuse(NotReady, "%s is being made", v.Address)
	}
	switch op.Action {
	case DeleteVolume:
		if v.Instance != "" {
			return refuse(NotReady, "%s is attached to %s", v.Address, v.Instance)
		}
	case GrowVolume:
		if v.Instance != op.Instance {
			return refuse(WrongPhase, "%s is attached to %q, not to %q", v.Address, v.Instance, op.Instance)
		}
		return t.spaceForVolume(op, op.Volume.MiB()-v.MiB())
	case Attach:
		in, _ := t.Instances.Get(string(op.Instance))
		return mayAttach(v, op.Instance, in.Host)
	case Detach:
		if v.Instance != op.Instance {
			return refuse(WrongPhase, "%s isn't attached to %s", v.Address, op.Instance)
		}
	}
	return nil
}

// mayAttach: a volume is in one guest at a time, and a local one is where it is.
func mayAttach(v *Volume, instance, host spec.Address) *Refusal {
	switch {
	case v.Making:
		return refuse(NotReady, "%s is being made", v.Address)
	case v.Instance != "" && v.Instance != instance:
		return refuse(NotReady, "%s is attached to %s", v.Address, v.Instance)
	case !v.Pool.Shared && v.Host != host:
		return refuse(WrongPhase, "%s is on %s, %s is on %s", v.Address, v.Host, instance, host)
	}
	return nil
}

// volumesReady checks the volumes that a new instance begins with, on host to.
func (t *transition) volumesReady(op *Operation, to spec.Address) *Refusal {
	if op.Build == nil || op.Action != Create {
		return nil
	}
	for _, d := range op.Build.AttachedVolumes() {
		v, ok := t.Volumes.Get(string(d.Volume.Address))
		if !ok || v.UUID != d.Volume.UUID {
			return refuse(WrongPhase, "%s is not in the record as %s", d.Volume.Address, d.Volume.UUID)
		}
		if refused := mayAttach(v, op.Instance, to); refused != nil {
			return refused
		}
	}
	return nil
}

func (t *transition) spaceForVolume(op *Operation, mib int64) *Refusal {
	if op.Kind == Undelete {
		return t.spaceIn(op.To, op.Volume.Pool, mib, Room.Returning)
	}
	return t.SpaceFor(cmp.Or(op.To, op.From), op.Volume.Pool, mib)
}

// beginVolume records what an operation is about to do to a volume, so that nothing else counts on it.
func (t *transition) beginVolume(op *Operation) {
	switch op.Action {
	case CreateVolume:
		v := *op.Volume
		t.setVolume(&v)
		lives, _ := t.Lives.Get(string(v.Address)) // what comes back may have had successors
		t.Lives = t.Lives.With(string(v.Address), max(lives, v.Incarnation))
	case GrowVolume:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Grows = op.Volume.Bytes })
	case Attach:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Instance = op.Instance })
	}
	if op.Action == Attach || op.Action == Detach {
		t.nextGeneration(op.Instance)
	}
}

// undoneVolume records that an operation came to nothing, and that nothing of it is left.
func (t *transition) undoneVolume(op *Operation) {
	switch op.Action {
	case CreateVolume:
		t.dropVolume(op.Volume.Address)
	case GrowVolume:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Grows = 0 })
	case Attach:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Instance = "" })
	}
}

// volumeDone records what a successful operation did to a volume, and to the instance that has it.
func (t *transition) volumeDone(op *Operation) {
	address := op.Volume.Address
	v, ok := t.Volumes.Get(string(address))
	if !ok {
		return
	}
	switch op.Action {
	case CreateVolume:
		if op.Kind == Undelete {
			t.Trash = t.Trash.Without(v.UUID)
			t.editVolume(address, func(v *Volume) { v.Making = false })
			return
		}
		t.editVolume(address, func(v *Volume) { v.Making, v.CreatedAt = false, t.Time })
	case DeleteVolume:
		t.dropVolume(address)
		t.Trash = t.Trash.With(v.UUID, &Trash{
			ID: v.UUID, Instance: v.Address, UUID: v.UUID, Host: cmp.Or(op.From, v.Host), Pool: v.Pool,
			Disks:     []Disk{{Role: DiskVolume, Path: v.Path, Format: v.Format, Bytes: v.Bytes}},
			Operation: op.ID, At: t.Time, Expires: t.Time.Add(v.TrashRetention), Volume: v,
		})
	case GrowVolume:
		t.editVolume(address, func(v *Volume) { v.Bytes, v.Grows = op.Volume.Bytes, 0 })
		t.editDisks(op.Instance, func(disks []Disk) []Disk {
			for i := range disks {
				if disks[i].Volume.UUID == v.UUID {
					disks[i].Bytes = op.Volume.Bytes
				}
			}
			return disks
		})
	case Attach:
		if in, ok := t.Instances.Get(string(op.Instance)); ok {
			t.editVolume(address, func(v *Volume) { v.Host = in.Host })
		}
		t.editDisks(op.Instance, func(disks []Disk) []Disk { return append(disks, v.DiskFor(disks)) })
	case Detach:
		t.editVolume(address, func(v *Volume) { v.Instance = "" })
		t.editDisks(op.Instance, func(disks []Disk) []Disk {
			return slices.DeleteFunc(disks, func(d Disk) bool { return d.Volume.UUID == v.UUID })
		})
	}
}

func (t *transition) editDisks(instance spec.Address, edit func([]Disk) []Disk) {
	if old, ok := t.Instances.Get(string(instance)); ok {
		in := *old
		in.Disks = edit(slices.Clone(old.Disks))
		t.setInstance(&in)
	}
}
