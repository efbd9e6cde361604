package state

import (
	"cmp"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/spec"
)

// prepareVolumeOperation validates an operation's volume and sets the identity of a new one.
func (t *transition) prepareVolumeOperation(op *Operation, c *Approve) *Refusal {
	if op.Volume == nil || op.Volume.Address == "" || op.Volume.Bytes <= 0 {
		return refuse(Invalid, "operation %s: a %s needs the record of a volume", op.ID, op.Action)
	}
	switch {
	case (op.Kind == FromSnapshot || op.Action == RestoreVolume) && !t.hasOwnSource(op):
		return refuse(Invalid, "operation %s: %s needs a snapshot of its own stack", op.ID, op.Volume.Address)
	case op.Action != CreateVolume:
		return nil
	case op.Kind == Undelete:
		return t.prepareVolumeUndelete(op)
	}
	if op.Kind == FromImage {
		if refused := t.requireLevel(levelIdentity); refused != nil {
			return refused
		}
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

// checkVolume checks that an operation's volume is in the state that it expects.
func (t *transition) checkVolume(op *Operation) *Refusal {
	v, exists := t.Volumes.Get(string(op.Volume.Address))
	if op.Action == CreateVolume {
		if exists {
			return refuse(WrongPhase, "%s is in the record already", v.Address)
		}
		if op.Kind == Undelete {
			if _, refused := t.findRestorableTrash(op.Volume.UUID); refused != nil {
				return refused
			}
			for _, other := range t.Volumes.All() {
				if other.UUID == op.Volume.UUID {
					return refuse(WrongPhase, "the file of %s is in use again, as %s", op.Volume.Address, other.Address)
				}
			}
		}
		if op.Revives() {
			return cmp.Or(t.checkRevival(op, op.Volume.UUID), t.checkVolumeSpace(op, op.Volume.MiB()))
		}
		return t.checkVolumeSpace(op, op.Volume.MiB())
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
		return t.checkVolumeSpace(op, op.Volume.MiB()-v.MiB())
	case MoveDisks, RestoreVolume:
		if v.Instance != op.Instance || v.Instance == "" && !v.Pool.Shared && v.Host != op.From {
			return refuse(WrongPhase, "%s is on %s and attached to %q, which the plan didn't know", v.Address, v.Host,
				v.Instance)
		}
	case Attach:
		in, _ := t.Instances.Get(string(op.Instance))
		return t.checkAttach(v, op.Instance, in.Host)
	case Detach:
		if v.Instance != op.Instance {
			return refuse(WrongPhase, "%s isn't attached to %s", v.Address, op.Instance)
		}
		if in, ok := t.Instances.Get(string(op.Instance)); ok && in.BootVolume() == v.Address {
			return refuse(WrongPhase, "%s boots from %s", op.Instance, v.Address)
		}
	}
	return nil
}

// checkAttach checks that a volume is ready, attached to no other instance and reachable from host.
func (t *transition) checkAttach(v *Volume, instance, host spec.Address) *Refusal {
	switch {
	case v.Making:
		return refuse(NotReady, "%s is being made", v.Address)
	case t.Level >= levelIdentity && t.Busy(v.Address) != nil:
		return refuse(NotReady, "%s waits for the %s of %s", instance, t.Busy(v.Address).Action, v.Address)
	case v.Instance != "" && v.Instance != instance:
		return refuse(NotReady, "%s is attached to %s", v.Address, v.Instance)
	case !v.Pool.Shared && v.Host != host:
		return refuse(WrongPhase, "%s is on %s, %s is on %s", v.Address, v.Host, instance, host)
	}
	return nil
}

// checkInitialVolumes checks that a new instance's volumes can be attached on the host to.
func (t *transition) checkInitialVolumes(op *Operation, to spec.Address) *Refusal {
	if op.Build == nil || op.Action != Create {
		return nil
	}
	for _, d := range op.Build.AttachedVolumes() {
		v, ok := t.Volumes.Get(string(d.Volume.Address))
		if !ok || v.UUID != d.Volume.UUID {
			return refuse(WrongPhase, "%s is not in the record as %s", d.Volume.Address, d.Volume.UUID)
		}
		if refused := t.checkAttach(v, op.Instance, to); refused != nil {
			return refused
		}
		if t.Level >= levelIdentity && v.Path != d.Path {
			return refuse(WrongPhase, "%s has moved to %s, which the plan didn't know", v.Address, v.Path)
		}
	}
	return nil
}

func (t *transition) checkVolumeSpace(op *Operation, mib int64) *Refusal {
	host := cmp.Or(op.To, op.From)
	if in, ok := t.Instances.Get(string(op.Instance)); ok && host == "" && t.Level >= levelRealSize {
		host = in.Host // An operation that follows a migration names no host.
	}
	return t.checkPoolSpace(host, op.Volume.Pool, mib, t.roomFor(op))
}

// beginVolumeOperation reserves the space or attachment that an operation needs, so that no other can take it.
func (t *transition) beginVolumeOperation(op *Operation) {
	switch op.Action {
	case CreateVolume:
		v := *op.Volume
		t.setVolume(&v)
		lives, _ := t.Lives.Get(string(v.Address)) // an undeleted volume may have had successors
		t.Lives = t.Lives.With(string(v.Address), max(lives, v.Incarnation))
	case GrowVolume:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Grows = op.Volume.Bytes })
	case Attach:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Instance = op.Instance })
	}
	if op.Action == Attach || op.Action == Detach {
		t.raiseGeneration(op.Instance)
	}
}

// undoVolumeOperation releases the reservation of beginVolumeOperation.
func (t *transition) undoVolumeOperation(op *Operation) {
	switch op.Action {
	case CreateVolume:
		t.dropVolume(op.Volume.Address)
	case GrowVolume:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Grows = 0 })
	case Attach:
		t.editVolume(op.Volume.Address, func(v *Volume) { v.Instance = "" })
	}
}

// recordVolumeChange records the effect of a successful operation on a volume and its instance.
func (t *transition) recordVolumeChange(op *Operation) {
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
		t.recordFilledFile(op)
		t.clearSource(address)
	case RestoreVolume:
		t.recordVolumeRestore(op, v)
	case DeleteVolume:
		t.dropVolume(address)
		t.Trash = t.Trash.With(v.UUID, &Trash{
			ID: v.UUID, Instance: v.Address, UUID: v.UUID, Host: cmp.Or(op.From, v.Host), Pool: v.Pool,
			Disks:     []Disk{{Role: DiskVolume, Path: v.Path, Format: v.Format, Bytes: v.Bytes}},
			Operation: op.ID, At: t.Time, Expires: t.Time.Add(v.TrashRetention), Volume: v, Destroyed: t.isDestroy(op),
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
			t.editDisks(op.Instance, func(disks []Disk) []Disk { return in.WithVolume(disks, op.AttachedDisk(v, disks)) })
		}
	case Detach:
		t.detachVolume(v, op.Instance)
	}
}

func (t *transition) detachVolume(v *Volume, from spec.Address) {
	t.editVolume(v.Address, func(v *Volume) { v.Instance = "" })
	t.editDisks(from, func(disks []Disk) []Disk {
		return slices.DeleteFunc(disks, func(d Disk) bool { return d.Volume.UUID == v.UUID })
	})
}

func (t *transition) editDisks(instance spec.Address, edit func([]Disk) []Disk) {
	if old, ok := t.Instances.Get(string(instance)); ok {
		in := *old
		in.Disks = edit(slices.Clone(old.Disks))
		t.setInstance(&in)
	}
}
