package state

import (
	"path"
	"slices"
	"strings"
	"time"
)

// The first base of an adopted guest's disk has the name that the disk was found with, which tells neither its owner nor
// its lineage, and which other hosts and later files may have too. So each of its bases has Disk.Owner and
// Disk.FirstPath.

// RoleOverlay is the role in the names of the files that stand on the bases of an adopted guest.
const RoleOverlay = "overlay"

// IsAdoptedOverlay reports whether a file is named with RoleOverlay.
func IsAdoptedOverlay(file string) bool {
	owner := OwnerOfFile(file)
	return owner != "" && strings.HasPrefix(path.Base(file), "np-"+owner+"-"+RoleOverlay)
}

// FoundName returns the name after which the copies of a found disk are named.
func (d *Disk) FoundName() string {
	if IsAdoptedOverlay(d.Path) {
		return path.Base(d.lineage())
	}
	return path.Base(d.Path)
}

// AsBase describes the file of one of the instance's disks as a part of a snapshot.
func (in *Instance) AsBase(d Disk) Disk {
	base := Disk{Role: "snapshot", Path: d.Path, Format: d.Format, Bytes: d.Bytes}
	if in.Found != nil && !d.IsVolume() {
		base.Owner, base.FirstPath = in.UUID, d.lineage()
	}
	return base
}

// InFile returns one of the instance's disks as it is when a snapshot or a merge has given it another file.
func (in *Instance) InFile(d Disk, file string) Disk {
	if in.Found != nil && !d.IsVolume() {
		d.FirstPath = d.lineage()
		if d.Documented == "" {
			d.Documented = d.Path
		}
	}
	d.Path = file
	return d
}

// findEditsOfChains returns the edits of an adopted guest's disks that the record must not follow: another file for a
// disk that has bases, and a disk that a snapshot needs. The first may lose writes, and both may spoil snapshots.
func (st State) findEditsOfChains(in *Instance, files, backing []string) []OtherDisk {
	c := in.compareDisks(BelowLayers(files, in.Layers), backing)
	others := slices.Concat(c.foreign, c.own)
	if len(others) == 0 {
		return nil
	}
	bases := st.BasesByLineage()
	if slices.ContainsFunc(c.missing, func(d Disk) bool { return len(bases[in.Hosted(d).Lineage()]) > 0 }) ||
		slices.ContainsFunc(others, func(file string) bool { return st.SnapshotNeeding(in.Host, file) != nil }) {
		return c.pairs(others)
	}
	return nil
}

// followChains makes the record agree with the disks that an adopted guest was found to have. One that it had when it was
// given back gets its lineage again, and a deleted snapshot gives up a file that is a disk now.
func (t *transition) followChains(in *Instance) {
	if in == nil || in.Found == nil {
		return
	}
	for id, trash := range t.TrashedBases() {
		if slices.ContainsFunc(in.Disks, func(d Disk) bool { return in.Hosted(d).Key() == trash.base().Key() }) {
			t.Trash = t.Trash.Without(id)
		}
	}
	for _, d := range in.BackedUpDisks() {
		if !IsAdoptedOverlay(d.Path) || d.FirstPath != "" {
			continue
		}
		for _, s := range t.Snapshots.All() {
			if p, err := s.Part(d.Name); err == nil && p.Disk.Owner == in.UUID {
				t.editDisks(in.Address, func(disks []Disk) []Disk {
					disks = slices.Clone(disks)
					disks[d.Index].FirstPath = p.Disk.FirstPath
					return disks
				})
			}
		}
	}
}

// MayBeOthers reports whether the entry is a base that somebody else may have put to use: it has a found name, or its
// guest was given back.
func (trash *Trash) MayBeOthers() bool {
	return trash.Seal != "" && (OwnerOfFile(trash.Disks[0].Path) == "" || !trash.LastUse.IsZero())
}

// MayHaveWritten reports whether novaplan may have written to a base in the trash at some time or later. Merges do that,
// and so does a guest that drops a mark.
func (st State) MayHaveWritten(trash *Trash, at time.Time) bool {
	last := trash.LastUse
	if last.IsZero() { // The record has missed when its guest left.
		last = trash.At
	}
	if !at.After(last) || trash.Merge != nil && trash.Merge.Seal != "" {
		return true
	}
	for _, in := range st.Instances.All() {
		if in.UUID == trash.Disks[0].OwnerUUID() {
			return in.hasLineageOf(trash.base())
		}
	}
	return false
}

func (in *Instance) hasLineageOf(base HostedDisk) bool {
	return slices.ContainsFunc(in.Disks, func(d Disk) bool { return in.Hosted(d).Lineage() == base.Lineage() })
}

// noteLeftBases sets LastUse on the bases that an operation has taken a guest away from, if they MayBeOthers then. before
// may be nil.
func (t *transition) noteLeftBases(op *Operation, before *Instance) {
	if before == nil || before.Found == nil && op.Action != Forget {
		return
	}
	now, stays := t.Instances.Get(string(before.Address))
	t.setLastUse(func(base HostedDisk, last time.Time) bool {
		return base.Disk.OwnerUUID() == before.UUID && before.hasLineageOf(base) && !(stays && now.hasLineageOf(base)) &&
			(op.Action == Forget || OwnerOfFile(base.Disk.Path) == "" || !last.IsZero())
	})
}

// setLastUse sets the LastUse of some bases to the present.
func (t *transition) setLastUse(isMeant func(base HostedDisk, last time.Time) bool) {
	for id, trash := range t.TrashedBases() {
		if isMeant(trash.base(), trash.LastUse) {
			next := *trash
			next.LastUse = t.Time
			t.Trash = t.Trash.With(id, &next)
		}
	}
	for key, s := range t.Snapshots.All() {
		for n, p := range s.Parts {
			if p.IsBase() && isMeant(HostedDisk{s.Host, p.Pool, p.Disk}, p.LastUse) {
				s = new(*s)
				s.Parts = slices.Clone(s.Parts)
				s.Parts[n].LastUse = t.Time
				t.Snapshots = t.Snapshots.With(key, s)
			}
		}
	}
}
