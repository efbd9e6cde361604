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

// IsAdoptedOverlay reports whether a file is named with RoleOverlay. The record follows no edit of a domain to or from
// such a file, because that would spoil a snapshot or lose the writes since.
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

// hidesOverlay reports whether the domain has another file in place of an overlay on a base, or the other way round.
func (c diskComparison) hidesOverlay() bool {
	return slices.ContainsFunc(c.foreign, IsAdoptedOverlay) ||
		len(c.foreign) > 0 && slices.ContainsFunc(c.missing, func(d Disk) bool { return IsAdoptedOverlay(d.Path) })
}

// HasFoundName reports whether the entry is a base whose name may have gone to another file.
func (trash *Trash) HasFoundName() bool {
	return trash.Seal != "" && OwnerOfFile(trash.Disks[0].Path) == ""
}

// MayHaveWritten reports whether novaplan may have written to a base in the trash at some time or later. Merges do that,
// and so does a guest that drops a mark.
func (st State) MayHaveWritten(trash *Trash, at time.Time) bool {
	if trash.Merge != nil || !at.After(trash.At) || !at.After(trash.LastUse) {
		return true
	}
	base := HostedDisk{trash.Host, trash.Pool, trash.Disks[0]}
	for _, in := range st.Instances.All() {
		if in.UUID == base.Disk.Owner {
			return slices.ContainsFunc(in.Disks, func(d Disk) bool { return in.Hosted(d).Lineage() == base.Lineage() })
		}
	}
	return false
}

// noteUseOfBases follows an operation that may have taken an adopted guest off its bases in the trash. in may be nil.
func (t *transition) noteUseOfBases(in *Instance) {
	if in == nil || in.Found == nil {
		return
	}
	for id, trash := range t.TrashedBases() {
		if trash.HasFoundName() && trash.Disks[0].Owner == in.UUID {
			next := *trash
			next.LastUse = t.Time
			t.Trash = t.Trash.With(id, &next)
		}
	}
}
