package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// FreeSlot returns the slot for a volume that is added to the given disks of the instance. With new hardware, it is the
// first that the instance's own disks leave, so that the first volume is vdb as in Nova.
func (in *Instance) FreeSlot(disks []Disk) int {
	if !in.HasNewHardware() {
		return new(Volume).DiskFor(disks).Volume.Slot
	}
	own, size := 1, in.Nominal()
	for _, mib := range []int64{size.EphemeralMiB, size.SwapMiB} {
		if mib > 0 {
			own++
		}
	}
	for slot := 0; ; slot++ {
		if slices.ContainsFunc(disks, func(d Disk) bool { return d.IsVolume() && !d.Volume.Boot && d.Volume.Slot == slot }) {
			continue
		}
		if own--; own < 0 {
			return slot
		}
	}
}

// WithVolume returns the given disks of the instance and a volume, which gets its slot unless it boots.
func (in *Instance) WithVolume(disks []Disk, volume Disk) []Disk {
	if !volume.Volume.Boot {
		volume.Volume.Slot = in.FreeSlot(disks)
	}
	return append(slices.Clip(disks), volume)
}

// WithVolumesInOrder returns a copy of an instance that is yet to be created, whose volumes have the first free slots.
func (in *Instance) WithVolumesInOrder() *Instance {
	next := *in
	next.Disks = nil
	for _, d := range in.Disks {
		if d.IsVolume() {
			next.Disks = in.WithVolume(next.Disks, d)
		} else {
			next.Disks = append(next.Disks, d)
		}
	}
	return &next
}

// HasVolume reports whether a volume is among the instance's disks. An attach adds it only once it has succeeded.
func (in *Instance) HasVolume(volume spec.Address) bool {
	return slices.ContainsFunc(in.Disks, func(d Disk) bool { return d.IsVolume() && d.Volume.Address == volume })
}
