package fleet

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Resize is the new size of an instance whose flavor changed.
type Resize struct {
	Size, Spare state.Size
	Needs       *hardware.Needs
	Diffs       []plan.AttributeChange
}

// Occupant returns o with the larger of the old and new size. Only ApplyShrink frees what a resize gives back.
func (z *Resize) Occupant(o placement.Occupant) placement.Occupant {
	o.Size = o.Size.Union(z.Size)
	return o
}

// Shrinks reports whether the instance has a resize that gives resources back, and takes none.
func (inst *Instance) Shrinks() bool {
	return inst.Resize != nil && inst.Resize.Needs == nil && IsShrink(inst.Have, inst.Resize.Size)
}

// IsShrink reports whether a size is smaller than that of an instance, which has no hardware assigned.
func IsShrink(in *state.Instance, size state.Size) bool {
	return in.Assignment == nil && size != in.Size && in.Size.Union(size) == in.Size
}

// ApplyShrink gives an instance in f the smaller size of its resize, on the host where it is recorded.
func ApplyShrink(given *input.Given, f *placement.Fleet, op *state.Operation) {
	have, _ := given.State.Instances.Get(string(op.Instance))
	if at, o := f.Find(have.Host), given.Occupant(have); at >= 0 {
		f.Remove(at, o)
		o.Size = op.Size
		f.Put(at, o)
	}
}

// FlavorSize returns the size that its flavor gives an existing instance. If the flavor sets no disk size, the root
// disk keeps its own.
func FlavorSize(given *input.Given, inst *Instance) state.Size {
	needs, _ := given.NeedsOf(inst.Want, inst.Have) // guard.CheckNeeds reports a mistake.
	size := given.SizeOf(inst.Want).WithNeeds(needs)
	if given.Index.Flavors[inst.Want.Flavor].Disk == 0 || isRootBorrowed(inst.Have, size.DiskMiB) ||
		inst.Have.IsVolumeBacked() || inst.Want.BootVolume() != "" {
		size.DiskMiB = inst.Have.Nominal().DiskMiB
	}
	return size
}

// isRootBorrowed reports whether an adopted guest boots from a disk that takes no room in a pool, such as a logical
// volume, and has that many MiB already. That holds on if its pool is declared after the adoption.
func isRootBorrowed(in *state.Instance, mib int64) bool {
	if in.Found == nil {
		return false
	}
	root := RootDisk(in)
	return root == nil || root.Borrowed && root.IsInCeph() ||
		(root.Borrowed || in.Size.DiskMiB == 0) && root.Bytes > (mib-1)<<20
}

// RootDisk returns the disk that an instance boots from, or nil if it has none.
func RootDisk(in *state.Instance) *state.Disk {
	for i := range in.Disks {
		if in.Disks[i].Role == "root" {
			return &in.Disks[i]
		}
	}
	return nil
}

// ResizeShortfall returns the resource that a host lacks for the growth of an instance, or nil. The record makes the
// same check when the resize starts.
func ResizeShortfall(f *placement.Fleet, inst *Instance, at int) *state.Shortfall {
	h, was, size := f.Hosts[at], inst.Have.Size, inst.Resize.Size
	if s := h.Limits.FitsResize(was, size, h.Used()); s != nil {
		return s
	}
	p := h.Pool(inst.Have.Pool)
	return h.Limits.FitsGrownPool(was, size, inst.Have.Pool, p.Room, p.Used())
}

// ApplyResize accounts for an approved resize in f, and reports whether there was room for it.
func ApplyResize(given *input.Given, f *placement.Fleet, op *state.Operation) bool {
	have, ok := given.State.Instances.Get(string(op.Instance))
	at := f.Places(op.Instance)
	if !ok || len(at) == 0 {
		return true
	}
	inst := &Instance{Have: have, Resize: &Resize{Size: op.Size}}
	here, o := at[len(at)-1], given.Occupant(have)
	fits := ResizeShortfall(f, inst, here) == nil && f.Hosts[here].Conflict(op) == ""
	f.Remove(here, o)
	f.Put(here, inst.Resize.Occupant(o))
	f.Fix(here, op.Instance, op.Assignment)
	return fits
}
