package state

import "time"

// During a resize an instance counts with the larger of both sizes, resource by resource. The Instance holds the old
// size until the end, and the growth is charged to the operation.

// Minus takes one size away from another.
func (s Size) Minus(o Size) Size {
	return Size{VCPUs: s.VCPUs - o.VCPUs, MemoryMiB: s.MemoryMiB - o.MemoryMiB, DiskMiB: s.DiskMiB - o.DiskMiB,
		EphemeralMiB: s.EphemeralMiB - o.EphemeralMiB, SwapMiB: s.SwapMiB - o.SwapMiB,
		RescueMiB:   s.RescueMiB - o.RescueMiB,
		KeptMiB:     s.KeptMiB - o.KeptMiB,
		PinnedVCPUs: s.PinnedVCPUs - o.PinnedVCPUs, HugeMiB: s.HugeMiB - o.HugeMiB}
}

// Union is the larger of two sizes, resource by resource.
func (s Size) Union(o Size) Size {
	return Size{
		VCPUs: max(s.VCPUs, o.VCPUs), MemoryMiB: max(s.MemoryMiB, o.MemoryMiB), DiskMiB: max(s.DiskMiB, o.DiskMiB),
		EphemeralMiB: max(s.EphemeralMiB, o.EphemeralMiB), SwapMiB: max(s.SwapMiB, o.SwapMiB),
		RescueMiB: max(s.RescueMiB, o.RescueMiB),
		KeptMiB:   max(s.KeptMiB, o.KeptMiB),
		// These leave the larger number of shared vCPUs, and the larger amount of ordinary memory.
		PinnedVCPUs: max(s.VCPUs, o.VCPUs) - max(s.SharedVCPUs(), o.SharedVCPUs()),
		HugeMiB:     max(s.MemoryMiB, o.MemoryMiB) - max(s.OrdinaryMiB(), o.OrdinaryMiB()),
	}
}

// Nominal returns the size that an instance has by its flavor, excluding Spare, kept disks and a rescue disk.
func (in *Instance) Nominal() Size {
	size := in.Size.Minus(in.Spare)
	size.RescueMiB, size.KeptMiB = 0, 0
	return size
}

// growth returns the resources that an operation needs in addition to those of its instance.
func (op *Operation) growth() Size {
	switch op.Action {
	case Resize:
		return op.Was.Union(op.Size).Minus(op.Was)
	case Rescue:
		return op.Size
	}
	return Size{}
}

// FitsResize is Fits for the resources that grow between was and size. used must include the instance at its old size.
// The result is nil if the new size fits.
func (e Effective) FitsResize(was, size Size, used Usage) *Shortfall {
	others := used.Minus(was.Usage())
	if size.OrdinaryMiB() > was.OrdinaryMiB() {
		if s := checkResource("ram", size.OrdinaryMiB(), e.MemoryMiB, others.MemoryMiB, e.Ratios.RAM); s != nil {
			return s
		}
	}
	if size.SharedVCPUs() > was.SharedVCPUs() && e.LimitsVCPUs() {
		return checkResource("core", int64(size.SharedVCPUs()), int64(e.VCPUs), int64(others.VCPUs), e.Ratios.CPU)
	}
	return nil
}

// FitsGrownPool is FitsPool for a resize. used must include the instance's disks at their old size.
func (e Effective) FitsGrownPool(was, size Size, pool Pool, room Room, used int64) *Shortfall {
	if size.TotalDiskMiB() <= was.TotalDiskMiB() {
		return nil
	}
	return e.FitsPool(size, pool, room, used-was.TotalDiskMiB())
}

// checkResizeCapacity checks that an instance's new size fits its host, even if the host accepts no new instances.
func (t *transition) checkResizeCapacity(op *Operation) *Refusal {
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
	return t.checkHardware(op, h)
}

// beginResize updates the operation's host, pool and old size, because the instance may have migrated since planning.
func (t *transition) beginResize(op *Operation) {
	in, _ := t.Instances.Get(string(op.Instance))
	op.From, op.Pool, op.Was = in.Host, in.Pool, in.Size
}

// applyResize gives an instance the size and flavor of a successful resize.
func (in *Instance) applyResize(op *Operation, now time.Time) {
	in.Size, in.Spare, in.Flavor, in.Reverted = op.Size, op.Spare, op.Flavor, nil
	in.Assignment = op.Assignment
	if in.Kept != nil {
		kept := *in.Kept
		kept.At = now
		in.Kept = &kept
	}
}

// applyRevert restores the size from before the last resize, and remembers the rejected size.
func (in *Instance) applyRevert(op *Operation) {
	was := in.Nominal()
	in.Kept, in.Reverted = nil, &was
	in.Flavor, in.Size, in.Spare = op.Build.Flavor, op.Build.Size, op.Build.Spare
	in.Assignment = op.Build.Assignment
}

// recordPartialResize counts the resources that a failed resize may have added. Neither disks nor a running guest can
// shrink.
func (t *transition) recordPartialResize(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	plugged := op.hasStep(StepPlug) && !op.hasStep(StepPlugRefused)
	if !ok || !op.hasStep(StepGrow) && !plugged {
		return
	}
	in := *old
	grown := old.Size.Union(op.Size)
	grown.KeptMiB = old.Size.KeptMiB
	if !plugged {
		grown = grown.WithComputeOf(old.Size)
	}
	if !op.hasStep(StepGrow) {
		grown.DiskMiB, grown.EphemeralMiB, grown.SwapMiB = old.Size.DiskMiB, old.Size.EphemeralMiB, old.Size.SwapMiB
	}
	// Undoing the resize has deleted any disk that it added.
	if old.Size.EphemeralMiB == 0 {
		grown.EphemeralMiB = 0
	}
	if old.Size.SwapMiB == 0 {
		grown.SwapMiB = 0
	}
	in.Spare, in.Size = grown.Minus(old.Nominal()), grown
	t.setInstance(&in)
}

// releaseHotplugged stops counting the memory and vCPUs that a failed resize hot-plugged, which the guest loses at
// power-off. Resources reserved for reverting a resize stay.
func (in *Instance) releaseHotplugged() {
	if in.Kept == nil {
		in.Size.VCPUs, in.Size.MemoryMiB = in.Size.VCPUs-in.Spare.VCPUs, in.Size.MemoryMiB-in.Spare.MemoryMiB
		in.Spare.VCPUs, in.Spare.MemoryMiB = 0, 0
	}
}
