package state

import (
	"cmp"
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// A snapshot in a pool of files keeps the disk's own file, which becomes a base: nothing writes to it, and the guest
// goes on in an overlay. The record has each base as a part of a snapshot, or in the trash once that is discarded. The
// headers of the files say which stands on which. See reconcile/merge/DESIGN.md.

// MaxBases is the number of bases that one disk can have. libvirt 10.8 and later can't handle chains of more than 24
// files, of which an image and the layer of a migration are two.
const MaxBases = 16

// basePrefix begins the ID of a base in the trash.
const basePrefix = "base-"

// OwnerOfFile returns the UUID of the guest or volume that a file of novaplan's is named after, or "".
func OwnerOfFile(file string) string {
	const length = 36
	if name, ok := strings.CutPrefix(path.Base(file), "np-"); ok && len(name) > length && name[length] == '-' {
		return name[:length]
	}
	return ""
}

// OwnerUUID returns the UUID of the guest or volume that a base belongs to.
func (d *Disk) OwnerUUID() string { return cmp.Or(d.Owner, OwnerOfFile(d.Path)) }

// IsBase reports whether the part is the former file of its disk, and no copy.
func (p SnapshotPart) IsBase() bool { return p.Seal != "" }

// Key returns a name that only this snapshot of the disk ever has. A base is used again after a merge, but no seal.
func (p SnapshotPart) Key() string { return cmp.Or(p.First, p.Seal, path.Base(p.Disk.Path)) }

// Returns reports whether a disk of an owner can go back to the part without a copy, as an overlay in a pool of a host.
func (p SnapshotPart) Returns(s *DiskSnapshot, owner string, host spec.Address, pool Pool) bool {
	return p.IsBase() && p.Disk.OwnerUUID() == owner && PoolKey(s.Host, p.Pool) == PoolKey(host, pool)
}

// Continues reports whether a disk of the part's owner may stand on the part. Each disk of an adopted guest has its own
// lineage.
func (p SnapshotPart) Continues(d Disk) bool {
	return p.Disk.FirstPath == "" || p.Disk.FirstPath == d.lineage()
}

// Overlays reports whether a disk of the guest is to go on in an overlay, while the snapshot keeps its file.
func (s *DiskSnapshot) Overlays(name string) bool {
	return s != nil && slices.Contains(strings.Split(s.Overlaid, ","), name)
}

// TrashedBases yields the bases of discarded snapshots.
func (st State) TrashedBases() iter.Seq2[string, *Trash] { return st.Trash.Prefix(basePrefix) }

// Base is the file of a base, and the bytes that it takes. The record has those, so that no plan has to measure it.
type Base struct {
	HostedDisk
	Used int64
}

// Bases yields every base. One whose room isn't known counts as full.
func (st State) Bases() iter.Seq[Base] {
	return func(yield func(Base) bool) {
		for _, s := range st.Snapshots.All() {
			for _, p := range s.Parts {
				if p.IsBase() && !yield(Base{HostedDisk{s.Host, p.Pool, p.Disk}, cmp.Or(p.Used, p.Disk.Bytes)}) {
					return
				}
			}
		}
		for _, trash := range st.TrashedBases() {
			if !yield(Base{trash.base(), cmp.Or(trash.Used, trash.Disks[0].Bytes)}) {
				return
			}
		}
	}
}

func (trash *Trash) base() HostedDisk { return HostedDisk{trash.Host, trash.Pool, trash.Disks[0]} }

// IsBaseOn reports whether a host sees a base at a path.
func (st State) IsBaseOn(host spec.Address, file string) bool {
	return st.findBase(host, file).Disk.Path != ""
}

func (st State) findBase(host spec.Address, file string) HostedDisk {
	for base := range st.Bases() {
		if base.Disk.Path == file && (base.Host == host || base.Pool.Shared) {
			return base.HostedDisk
		}
	}
	return HostedDisk{}
}

// SnapshotNeeding returns a snapshot that has a file of a host as its base, or may stand on it. It may return nil.
func (st State) SnapshotNeeding(host spec.Address, file string) *DiskSnapshot {
	base := st.findBase(host, file)
	if base.Disk.Path == "" {
		return nil
	}
	for _, s := range st.Snapshots.All() {
		if slices.ContainsFunc(s.Parts, func(p SnapshotPart) bool {
			return p.IsBase() && HostedDisk{s.Host, p.Pool, p.Disk}.Lineage() == base.Lineage()
		}) {
			return s
		}
	}
	return nil
}

// Lineage returns what a disk's file has in common with its bases in the same pool, or "" if it can have none. Unless the
// guest is adopted, the names of those files begin with their owner and the first letter of their role.
func (d HostedDisk) Lineage() string {
	if d.Disk.Found || d.Disk.FirstPath != "" {
		return PoolKey(d.Host, d.Pool) + d.Disk.lineage()
	}
	owner := OwnerOfFile(d.Disk.Path)
	if owner == "" {
		return ""
	}
	rest := path.Base(d.Disk.Path)[len("np-"+owner):]
	return PoolKey(d.Host, d.Pool) + owner + rest[:min(2, len(rest))]
}

// BasesByLineage returns each disk's bases, on any branch.
func (st State) BasesByLineage() map[string][]Base {
	all := map[string][]Base{}
	for base := range st.Bases() {
		all[base.Lineage()] = append(all[base.Lineage()], base)
	}
	return all
}

// OwnersOf returns the UUIDs of the guests and volumes whose files an operation may open.
func (st State) OwnersOf(op *Operation) (all []string) {
	addSnapshot := func(s *DiskSnapshot) {
		for _, p := range s.AllParts() {
			all = append(all, p.Disk.OwnerUUID())
		}
	}
	recorded, _ := st.Instances.Get(string(op.Instance))
	for _, in := range []*Instance{recorded, op.Build} {
		if in == nil {
			continue
		}
		all = append(all, in.UUID)
		for _, d := range in.AttachedVolumes() {
			all = append(all, d.Volume.UUID)
		}
		for _, image := range []spec.Address{in.Image, in.Rescue} {
			if s, ok := st.Snapshots.Get(string(image)); ok {
				addSnapshot(s)
			}
		}
	}
	if op.Volume != nil {
		all = append(all, op.Volume.UUID)
	}
	if op.Move != nil {
		addSnapshot(op.Move.Snapshot)
	}
	if s := op.SourceSnapshot(); s != nil && s.Disk.Path != "" {
		addSnapshot(s)
	} else if s != nil {
		if taken, ok := st.Snapshots.Get(string(s.Address)); ok {
			addSnapshot(taken)
		}
	}
	return all
}

// OperationOn returns an open operation that may open files of a guest or volume, or nil. A released backup has let go
// of them.
func (st State) OperationOn(owner string) *Operation {
	for op := range st.Open() {
		if !op.IsReleased() && slices.Contains(st.OwnersOf(op), owner) {
			return op
		}
	}
	return nil
}

// recordOverlays makes the overlays that a snapshot has laid the disks of its guest or volume.
func (t *transition) recordOverlays(op *Operation, found *DiskSnapshot) {
	for _, p := range found.Parts {
		if p.Overlay != "" {
			t.replaceFile(op.Instance, p.Disk.Path, p.Overlay)
		}
	}
}

// replaceFile gives a disk another file with the same data and marks. instance is "" for a volume that none has.
func (t *transition) replaceFile(instance spec.Address, old, file string) {
	replaced := func(in *Instance) []Disk {
		disks := slices.Clone(in.Disks)
		for i, d := range disks {
			if d.Path == old {
				disks[i] = in.InFile(d, file)
			}
		}
		return disks
	}
	if in, ok := t.Instances.Get(string(instance)); ok {
		if r := t.ReplicaOf(in); r != nil && r.Copy.DiskOf(old) != nil {
			next := *r
			next.Copy = new(*r.Copy)
			next.Copy.Disks = slices.Clone(r.Copy.Disks)
			next.Copy.DiskOf(old).Of = file
			t.setReplica(next)
		}
		t.setLayers(in, slices.DeleteFunc(slices.Clone(in.Layers), func(l Layer) bool { return l.Top == file }))
		t.editDisks(instance, func([]Disk) []Disk { return replaced(in) })
	}
	if v := t.VolumeIn(old); v != nil {
		t.editVolume(v.Address, func(v *Volume) { v.Path = file })
	}
	for _, op := range slices.Collect(t.Open()) {
		isSameFile := op.Instance == instance || OwnerOfFile(old) != "" // Other hosts may have a found name too.
		if op.Phase == Pending && op.Build != nil && isSameFile && hasFile(op.Build.Disks, old) {
			next := *op
			next.Build = new(*op.Build)
			next.Build.Disks = replaced(op.Build)
			t.setOperation(&next)
		}
	}
}

// VolumeIn returns the volume that has a file of novaplan's, or nil.
func (st State) VolumeIn(file string) *Volume {
	if !strings.Contains(path.Base(file), "-"+DiskVolume) {
		return nil
	}
	for _, v := range st.Volumes.All() {
		if v.Path == file {
			return v
		}
	}
	return nil
}

// IsSameAs reports whether two descriptions are of one snapshot. Merges and moves change its files, but not its keys.
func (s *DiskSnapshot) IsSameAs(other *DiskSnapshot) bool {
	return slices.EqualFunc(s.AllParts(), other.AllParts(), func(a, b SnapshotPart) bool { return a.Key() == b.Key() })
}

// TakesOverlays reports whether the guest's disks can go on in overlays. A revert counts on the names of the files that
// an unconfirmed resize keeps, and libvirt's own snapshots on those of an adopted guest.
func (in *Instance) TakesOverlays() bool {
	return in.Kept == nil && !in.Rescued() && in.Lacks(CanChangePool) == nil
}

// TakesOverlay reports whether the file of a disk in a pool can become a base.
func (d *Disk) TakesOverlay(pool Pool) bool {
	return pool.Traits().Overlays && d.Format == pool.Traits().Format && !d.Volume.ReadOnly &&
		(d.Found && path.Clean(d.Path) == d.Path || OwnerOfFile(d.Path) != "")
}

// KeepsBases reports whether all members know snapshots that keep the files of their disks.
func (st State) KeepsBases() bool { return !st.isBelow(levelDefaults) }

// RunningOn returns a running operation that may open files of a guest or volume, or nil.
func (st State) RunningOn(owner string) *Operation {
	for _, op := range st.Running() {
		if !op.IsReleased() && slices.Contains(st.OwnersOf(op), owner) {
			return op
		}
	}
	return nil
}

// CopiesBase reports whether the operation makes a temporary copy of a base for a download. Its Volume is made up.
func (o *Operation) CopiesBase() bool { return o.Kind == OfDisks && o.SourceSnapshot() != nil }

// GoesBackTo reports whether a restore needs no copy of a part of its snapshot, as far as the record tells.
func (st State) GoesBackTo(op *Operation, p SnapshotPart) bool {
	s := op.SourceSnapshot()
	if op.Action == RestoreVolume {
		return p.Returns(s, op.Volume.UUID, op.To, op.Volume.Pool)
	}
	in, ok := st.Instances.Get(string(op.Instance))
	return ok && slices.ContainsFunc(in.BackedUpDisks(), func(d NamedDisk) bool {
		return (d.IsVolume() || d.Name == p.Of.Name) && p.Continues(d.Disk) && (p.Disk.Owner == "" || op.Action != Migrate) &&
			p.Returns(s, cmp.Or(d.Volume.UUID, in.UUID), cmp.Or(op.To, in.Host), in.PoolOf(d.Disk))
	})
}

// lateCallLimit is far more than a call that got no answer has been seen to take.
const lateCallLimit = time.Hour

// StepUnanswered is committed by an operation whose attachment or definition may still take effect.
const StepUnanswered = "unanswered"

// MayBeDefinedLate reports whether a host may yet carry out a definition that names a guest's present files. Those must
// not become bases.
func (st State) MayBeDefinedLate(in *Instance, now time.Time) bool {
	for id := range st.endedOn(in.Address) {
		if op, ok := st.Operations.Get(id); ok && op.hasStep(StepUnanswered) && now.Sub(op.Ended) < lateCallLimit {
			return true
		}
	}
	return false
}

// MayBeAttachedLate reports whether a guest may yet get the present file of a volume that it was to have. That file must
// not become a base.
func (st State) MayBeAttachedLate(v *Volume, now time.Time) bool {
	for _, op := range st.Operations.All() {
		if op.Action == Attach && op.Volume.Path == v.Path && op.hasStep(StepUnanswered) && now.Sub(op.Ended) < lateCallLimit {
			return true
		}
	}
	return false
}
