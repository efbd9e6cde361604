package state

import "time"

// While a resize is under way its instance counts with the larger of both sizes, resource by resource: what it had is
// in its record until the end, and what it gains belongs to the operation.

// Minus takes one size away from another.
func (s Size) Minus(o Size) Size {
	return Size{VCPUs: s.VCPUs - o.VCPUs, MemoryMiB: s.MemoryMiB - o.MemoryMiB, DiskMiB: s.DiskMiB - o.DiskMiB,
		EphemeralMiB: s.EphemeralMiB - o.EphemeralMiB, SwapMiB: s.SwapMiB - o.SwapMiB,
		RescueMiB: s.RescueMiB - o.RescueMiB,
		KeptMiB:   s.KeptMiB - o.KeptMiB}
}

// Union is the larger of two sizes, resource by resource.
func (s Size) Union(o Size) Size {
	return Size{
		VCPUs: max(s.VCPUs, o.VCPUs), MemoryMiB: max(s.MemoryMiB, o.MemoryMiB), DiskMiB: max(s.DiskMiB, o.DiskMiB),
		EphemeralMiB: max(s.EphemeralMiB, o.EphemeralMiB), SwapMiB: max(s.SwapMiB, o.SwapMiB),
		RescueMiB: max(s.RescueMiB, o.RescueMiB),
		KeptMiB:   max(s.KeptMiB, o.KeptMiB),
	}
}

// Nominal is what an instance has by its flavor: its size without what a failed resize left of larger disks, what is
// held for going back to the size before, and a rescue disk.
func (in *Instance) Nominal() Size {
	size := in.Size.Minus(in.Spare)
	size.RescueMiB, size.KeptMiB = 0, 0
	return size
}

// growth is what an operation takes beyond what its instance had.
func (op *Operation) growth() Size {
	switch op.Action {
	case Resize:
		return op.Was.Union(op.Size).Minus(op.Was)
	case Rescue:
		return op.Size
	}
	return Size{}
}

// FitsResize checks what a size has more of than the one before it, as Fits does. used has the instance with the size
// before. It returns nil when it fits.
func (e Effective) FitsResize(was, size Size, used Usage) *Shortfall {
	others := used.Minus(was.Usage())
	if size.MemoryMiB > was.MemoryMiB {
		if s := lacks("ram", size.MemoryMiB, e.MemoryMiB, others.MemoryMiB, e.Ratios.RAM); s != nil {
			return s
		}
	}
	if size.VCPUs > was.VCPUs && e.VCPUs > 0 {
		return lacks("core", int64(size.VCPUs), int64(e.VCPUs), int64(others.VCPUs), e.Ratios.CPU)
	}
	return nil
}

// FitsGrownPool is FitsPool for an instance that has disks of another size there; used has them.
func (e Effective) FitsGrownPool(was, size Size, pool Pool, room Room, used int64) *Shortfall {
	if size.TotalDiskMiB() <= was.TotalDiskMiB() {
		return nil
	}
	return e.FitsPool(size, pool, room, used-was.TotalDiskMiB())
}

// roomToGrow checks that the host of an instance that is resized can take its new size now. That the host takes nothing
// new doesn't matter.
func (t *transition) roomToGrow(op *Operation) *Refusal {
	if op.Action != Resize {
		return nil
	}
	in, _ := t.Instances.Get(string(op.Instance))
	h, ok := t.Hosts.Get(string(in.Host))
	if !ok || h.Inventory.Version == 0 {
		return refuse(NoCapacity, "%s was never looked at", in.Host)
	}
	limits := Limits(t.Desired, in.Host, &h.Inventory)
	if s := limits.FitsResize(in.Size, op.Size, h.Used.Plus(h.Inventory.Foreign)); s != nil {
		return refuse(NoCapacity, "%s: %s", in.Host, s.Error())
	}
	room := RoomOf(t.Desired, in.Host, &h.Inventory, in.Pool)
	if s := limits.FitsGrownPool(in.Size, op.Size, in.Pool, room, t.PoolUsed(in.Host, in.Pool)); s != nil {
		return refuse(NoCapacity, "%s: %s", in.Host, s.Error())
	}
	return nil
}

// beginResize notes where the instance is and what it has: it may have been moved since that was planned.
func (t *transition) beginResize(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool, op.Was = in.Host, in.Pool, in.Size
}

// resized gives an instance the size of a resize that went well.
func (in *Instance) resized(op *Operation, now time.Time) {
	in.Size, in.Spare, in.Flavor, in.Reverted = op.Size, op.Spare, op.Flavor, nil
	if in.Kept != nil {
		kept := *in.Kept
		kept.At = now
		in.Kept = &kept
	}
}

// reverted gives an instance the size back that it had before its last resize, and remembers which one it didn't want.
func (in *Instance) reverted(op *Operation) {
	was := in.Nominal()
	in.Kept, in.Reverted = nil, &was
	in.Flavor, in.Size, in.Spare = op.Build.Flavor, op.Build.Size, op.Build.Spare
}

// keepGrown counts what a failed resize may have given: disks don't shrink, nor what a guest has that runs.
func (t *transition) keepGrown(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	plugged := op.did(StepPlug) && !op.did(StepPlugRefused)
	if !ok || !op.did(StepGrow) && !plugged {
		return
	}
	in := *old
	grown := old.Size.Union(op.Size)
	grown.KeptMiB = old.Size.KeptMiB
	if !plugged {
		grown.VCPUs, grown.MemoryMiB = old.Size.VCPUs, old.Size.MemoryMiB
	}
	if !op.did(StepGrow) {
		grown.DiskMiB, grown.EphemeralMiB, grown.SwapMiB = old.Size.DiskMiB, old.Size.EphemeralMiB, old.Size.SwapMiB
	}
	// A disk that wasn't there before was deleted again.
	if old.Size.EphemeralMiB == 0 {
		grown.EphemeralMiB = 0
	}
	if old.Size.SwapMiB == 0 {
		grown.SwapMiB = 0
	}
	in.Spare, in.Size = grown.Minus(old.Nominal()), grown
	t.setInstance(&in)
}

// startsAnew has an instance count without what a failed resize had plugged into its guest: that is gone with the
// guest's power. What is held for going back to the size before stays.
func (in *Instance) startsAnew() {
	if in.Kept == nil {
		in.Size.VCPUs, in.Size.MemoryMiB = in.Size.VCPUs-in.Spare.VCPUs, in.Size.MemoryMiB-in.Spare.MemoryMiB
		in.Spare.VCPUs, in.Spare.MemoryMiB = 0, 0
	}
}
