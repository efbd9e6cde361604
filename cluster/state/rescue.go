package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// DiskRescue is the role of the disk that a rescued instance boots from. It is the first disk, and the root disk the
// second. It counts towards the instance's size from its creation until it goes to the trash.
const DiskRescue = "rescue"

// Rescued reports whether an instance boots from a rescue disk.
func (in *Instance) Rescued() bool { return in.Rescue != "" }

// OnItsOwn returns a copy of the instance without its rescue disk.
func (in *Instance) OnItsOwn() *Instance {
	own := *in
	own.Rescue, own.Size.RescueMiB = "", 0
	own.Disks = slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool { return d.Role == DiskRescue })
	return &own
}

// prepareRescue checks that a rescue names an image to boot, and that an unrescue names none.
func (t *transition) prepareRescue(op *Operation) *Refusal {
	if op.Build == nil || op.Build.Rescued() != (op.Action == Rescue) {
		return refuse(Invalid, "operation %s: to %s %s needs its record with the image to boot, or without",
			op.ID, op.Action, op.Instance)
	}
	return nil
}

// checkRescue checks that only rescued instances are unrescued and vice versa, and that the rescue disk fits the pool.
func (t *transition) checkRescue(op *Operation) *Refusal {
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

// beginRescue updates the operation's host and pool, because the instance may have migrated since planning.
func (t *transition) beginRescue(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool = in.Host, in.Pool
}

// SpaceFor returns a refusal if a pool has no room for mib more MiB, and nil otherwise.
func (st State) SpaceFor(host spec.Address, pool Pool, mib int64) *Refusal {
	return st.checkPoolSpace(host, pool, mib, func(r Room) Room { return r })
}

// checkPoolSpace is SpaceFor with the pool's Room adjusted by a function such as Room.Returning.
func (st State) checkPoolSpace(host spec.Address, pool Pool, mib int64, adjust func(Room) Room) *Refusal {
	h, ok := st.Hosts.Get(string(host))
	if !ok || h.Inventory.Version == 0 {
		return refuse(NoCapacity, "%s was never looked at", host)
	}
	room := adjust(RoomOf(st.Desired, host, &h.Inventory, pool))
	if s := Limits(st.Desired, host, &h.Inventory).FitsPool(Size{DiskMiB: mib}, pool, room,
		st.PoolUsed(host, pool)); s != nil {
		return refuse(NoCapacity, "%s: %s", host, s.Error())
	}
	return nil
}
