package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// DiskRescue is the role of the disk that a rescued instance boots from. It comes first among its disks, so that its
// own root is the second. The instance's size counts it from the moment on that it is there until it is trash.
const DiskRescue = "rescue"

// Rescued reports whether an instance boots from a rescue disk.
func (in *Instance) Rescued() bool { return in.Rescue != "" }

// OnItsOwn returns the record of an instance as it is without a rescue disk.
func (in *Instance) OnItsOwn() *Instance {
	own := *in
	own.Rescue, own.Size.RescueMiB = "", 0
	own.Disks = slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool { return d.Role == DiskRescue })
	return &own
}

// completeRescue checks that an operation says what its instance is to boot from.
func (t *transition) completeRescue(op *Operation) *Refusal {
	if op.Build == nil || op.Build.Rescued() != (op.Action == Rescue) {
		return refuse(Invalid, "operation %s: to %s %s needs its record with the image to boot, or without",
			op.ID, op.Action, op.Instance)
	}
	return nil
}

// rescuable checks that an instance to rescue isn't rescued yet, that one to unrescue is, and that its pool has room
// for the disk.
func (t *transition) rescuable(op *Operation) *Refusal {
	if op.Action != Rescue && op.Action != Unrescue {
		return nil
	}
	in, _ := t.Instances.Get(string(op.Instance))
	if in.Rescued() == (op.Action == Rescue) {
		return refuse(WrongPhase, "%s can't %s: it boots from %q", op.Instance, op.Action, in.Rescue)
	}
	if op.Size.RescueMiB == 0 {
		return nil
	}
	return t.SpaceFor(in.Host, in.Pool, op.Size.RescueMiB)
}

// beginRescue notes where the instance is: it may have been moved since that was planned.
func (t *transition) beginRescue(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool = in.Host, in.Pool
}

// SpaceFor refuses when a pool can't take that much more now; nil when it can.
func (st State) SpaceFor(host spec.Address, pool Pool, mib int64) *Refusal {
	return st.spaceIn(host, pool, mib, func(r Room) Room { return r })
}

// spaceIn is SpaceFor with the room of the pool as seen changes it: see Room.Returning.
func (st State) spaceIn(host spec.Address, pool Pool, mib int64, seen func(Room) Room) *Refusal {
	h, ok := st.Hosts.Get(string(host))
	if !ok || h.Inventory.Version == 0 {
		return refuse(NoCapacity, "%s was never looked at", host)
	}
	room := seen(RoomOf(st.Desired, host, &h.Inventory, pool))
	if s := Limits(st.Desired, host, &h.Inventory).FitsPool(Size{DiskMiB: mib}, pool, room,
		st.PoolUsed(host, pool)); s != nil {
		return refuse(NoCapacity, "%s: %s", host, s.Error())
	}
	return nil
}
