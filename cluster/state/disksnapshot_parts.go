package state

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

const (
	// OfDisks is the Kind of a snapshot that takes Operation.Volume, or else all disks of its instance. The former
	// gets its Instance when it starts: the one that has the volume then, if any.
	OfDisks Kind = "disks"
	// FromSnapshot is the Kind of a CreateVolume that fills the volume from the Snapshot and Disk of Operation.Backup.
	// Until it starts, only the snapshot's address is known.
	FromSnapshot Kind = "from-snapshot"
)

// SnapshotPart is one disk in a snapshot. It lies in the pool that the disk was in.
type SnapshotPart struct {
	// Of is the disk that was taken. FileBytes and Digest are those of the copy, in a pool of files.
	Of   BackupDisk `json:"of"`
	Pool Pool       `json:"pool"`
	Disk Disk       `json:"disk"` // a full copy, a base, or an instant snapshot; see CutSnapshot
	// Image is passed on to the volumes that the part fills. Boot is set if it was a boot volume.
	Image *VolumeImage `json:"image,omitempty"`
	Boot  bool         `json:"boot,omitempty"`

	// Seal is the token of the seal beside a base, and Used the bytes that the base takes; see IsBase.
	Seal string `json:"seal,omitempty"`
	Used int64  `json:"used,omitempty"`
	// LastUse is when novaplan last may have written to a base that its guest has left; see Trash.MayBeOthers.
	LastUse time.Time `json:"last_use,omitzero"`
	// First is the Key that a copy had before it was moved.
	First string `json:"first,omitempty"`
	// Overlay is the file in which the disk goes on. Only the command that records the snapshot has it.
	Overlay string `json:"overlay,omitempty"`
}

// CutSnapshot splits the path of an instant snapshot into that of the volume that holds it, and its name there. For any
// other path it returns the path, "" and false.
func CutSnapshot(file string) (volume, name string, ok bool) {
	if !(Pool{Path: path.Dir(file)}).Traits().InstantSnapshots {
		return file, "", false
	}
	return strings.Cut(file, "@")
}

// UsedBytes returns the room that the part takes, or 0 if that isn't known.
func (p SnapshotPart) UsedBytes() int64 {
	if !p.Pool.Traits().Thin {
		return p.Disk.Bytes
	}
	return cmp.Or(p.Used, p.Of.FileBytes)
}

func (p SnapshotPart) isRoot() bool { return p.Of.Name == "root" }

// IsImage reports whether the snapshot is a copy of a root disk alone, which needs no other copy to serve as an image.
func (s *DiskSnapshot) IsImage() bool { return !s.AllDisks && s.Volume == "" }

// Takes reports whether the snapshot is to have the disk of its guest that has a name.
func (s *DiskSnapshot) Takes(name string) bool {
	if only := cmp.Or(s.Download, s.Only); only != "" {
		return slices.Contains(strings.Split(only, ","), name)
	}
	return true
}

// HasRoot reports whether the snapshot has a root disk.
func (s *DiskSnapshot) HasRoot() bool { return slices.ContainsFunc(s.AllParts(), SnapshotPart.isRoot) }

// LacksSystem reports whether the disk that the guest boots from was left out of the snapshot.
func (s *DiskSnapshot) LacksSystem() bool { return s.Only != "" && !s.HasRoot() && s.BootPart() == nil }

// Of returns the instance or the volume that the snapshot was taken of.
func (s *DiskSnapshot) Of() spec.Address { return cmp.Or(s.Instance, s.Volume) }

// IsOfVolume reports whether the snapshot is of this volume alone, or of an earlier one at its address.
func (s *DiskSnapshot) IsOfVolume(v *Volume) bool { return s.Volume == v.Address || s.UUID == v.UUID }

// AllParts returns the disks of any snapshot.
func (s *DiskSnapshot) AllParts() []SnapshotPart {
	if !s.IsImage() {
		return s.Parts
	}
	return []SnapshotPart{{Pool: s.Pool, Disk: s.Disk, First: s.FirstFile, Image: newVolumeImage(s.Image()), Of: BackupDisk{
		Name: "root", Path: s.Disk.Path, Bytes: s.Disk.Bytes, FileBytes: s.FileBytes, Digest: cmp.Or(s.Checksum, s.Digest),
	}}}
}

// WithParts returns the snapshot with other AllParts, of which the local ones are on a host.
func (s DiskSnapshot) WithParts(host spec.Address, parts []SnapshotPart) *DiskSnapshot {
	labelled := parts[max(0, slices.IndexFunc(parts, func(p SnapshotPart) bool { return !p.Pool.Shared }))]
	s.Host, s.Pool, s.Disk, s.FileBytes = host, labelled.Pool, labelled.Disk, labelled.Of.FileBytes
	if len(s.Parts) == 0 {
		s.Checksum, s.FirstFile = labelled.Of.Digest, labelled.First
	} else {
		s.Parts = parts
	}
	return &s
}

// Part returns the disk with a name, which may be "" if there is only one.
func (s *DiskSnapshot) Part(name string) (SnapshotPart, error) {
	var names []string
	for _, p := range s.AllParts() {
		if p.Of.Name == name || name == "" && len(s.Parts) <= 1 {
			return p, nil
		}
		names = append(names, strconv.Quote(p.Of.Name))
	}
	if name == "" {
		return SnapshotPart{}, fmt.Errorf("%s has several disks: %s", s.Address, strings.Join(names, ", "))
	}
	return SnapshotPart{}, fmt.Errorf("%s has no disk %q, but %s", s.Address, name, strings.Join(names, ", "))
}

// SnapshotIn returns the snapshot of a stack that a user calls by its name or its address, and that address. See
// also TrashPrefix.
func (st State) SnapshotIn(tenant, name string) (*DiskSnapshot, spec.Address) {
	if inTrash, ok := strings.CutPrefix(name, TrashPrefix); ok {
		if s := st.TrashAsSnapshots()[inTrash]; s != nil && s.Address.Tenant() == tenant {
			return s, spec.Address(name)
		}
		return nil, spec.Address(name)
	}
	address, err := spec.ParseAddress(name)
	if err != nil || address.Kind() != "snapshot" {
		address = spec.NewAddress("snapshot", name)
	}
	if s, ok := st.Snapshots.Get(string(address.In(tenant))); ok && s.Address.Tenant() == tenant && !s.Temporary {
		return s, address
	}
	return nil, address
}

// SourceSnapshot returns the snapshot that the operation reads, or nil.
func (o *Operation) SourceSnapshot() *DiskSnapshot {
	if o.Backup == nil {
		return nil
	}
	return o.Backup.Snapshot
}

// ReaderOf returns an open operation that fills a new volume from a snapshot, or nil.
func (st State) ReaderOf(snapshot spec.Address) *Operation {
	for op := range st.Open() {
		if op.Kind == FromSnapshot && op.SourceSnapshot().Address == snapshot {
			return op
		}
	}
	return nil
}

// HeldSnapshot is an instant snapshot inside a volume, which can't be deleted before it.
type HeldSnapshot struct {
	Address spec.Address
	Trash   string // the ID of its entry, if it was discarded
}

// HeldSnapshots returns the instant snapshots by the paths of the volumes that hold them.
func (st State) HeldSnapshots() map[string][]HeldSnapshot {
	held := map[string][]HeldSnapshot{}
	note := func(d Disk, s HeldSnapshot) {
		if volume, _, ok := CutSnapshot(d.Path); ok {
			held[volume] = append(held[volume], s)
		}
	}
	for _, s := range st.Snapshots.All() {
		for _, p := range s.Parts {
			note(p.Disk, HeldSnapshot{Address: s.Address})
		}
	}
	for id, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			note(d, HeldSnapshot{trash.Instance, id})
		}
	}
	return held
}

// withCurrentSource returns a pending operation with the source that it would have if it started now.
func (t *transition) withCurrentSource(op *Operation) *Operation {
	switch {
	case (op.Kind == OfDisks || op.IsBackup()) && op.Volume != nil:
		v, ok := t.Volumes.Get(string(op.Volume.Address))
		if !ok || v.UUID != op.Volume.UUID {
			break
		}
		op = new(*op)
		op.Volume, op.Instance = v, v.Instance
		if in, ok := t.Instances.Get(string(v.Instance)); ok {
			op.From = in.Host
		} else if !v.Pool.Shared {
			op.From = v.Host
		}
	case op.Kind == FromSnapshot:
		if s, ok := t.Snapshots.Get(string(op.SourceSnapshot().Address)); ok {
			op = new(*op)
			op.Backup = &BackupJob{Snapshot: s, Disk: op.Backup.Disk}
		}
	}
	return op
}

// discardTemporary gives up the snapshot through which a volume was cloned, however that has ended.
func (t *transition) discardTemporary(op *Operation) {
	if op.Kind != FromSnapshot {
		return
	}
	if s, ok := t.Snapshots.Get(string(op.SourceSnapshot().Address)); ok && s.Temporary {
		t.discardSnapshot(s.Address, 0)
	}
}

// countDisks returns how many disks a snapshot of a whole instance would have.
func (st State) countDisks(instance spec.Address) int {
	if in, ok := st.Instances.Get(string(instance)); ok {
		return len(in.BackedUpDisks())
	}
	if want := st.Desired.Index.Instances[instance]; want != nil && want.BootVolume() != "" {
		return len(want.Attach)
	} else if want != nil {
		return 1 + len(want.Attach)
	}
	return 1
}

// HeirOf returns a volume of s that is yet to be filled from a snapshot, or nil.
func (st State) HeirOf(s *spec.Spec, snapshot spec.Address) *spec.Volume {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Snapshot == snapshot && !st.Exists(v.Address) {
			return v
		}
	}
	return nil
}
