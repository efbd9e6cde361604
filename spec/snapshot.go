package spec

import "cmp"

// Snapshot is a copy of an instance's root disk, taken when the block is first applied. It is available as an image for
// as long as the block exists.
type Snapshot struct {
	Address  Address `json:"address"`
	Name     string  `json:"name"`
	Source   Source  `json:"source,omitzero"`
	Instance Address `json:"instance"` // the source; it may be removed once the copy is taken
	// AllDisks takes all of the instance's disks and volumes at one instant, and not only its root disk.
	AllDisks bool `json:"all_disks,omitempty"`
	// Volume is the source if Instance is empty.
	Volume Address `json:"volume,omitempty"`
}

// SnapshotLocation is the Location of an image that is a snapshot. The record holds the real location.
const SnapshotLocation = "snapshot"

// Image returns the snapshot as an image that instances can refer to. Only fields that the spec knows are set.
func (s *Snapshot) Image() Image {
	return Image{Address: s.Address, Name: s.Name, Source: s.Source, Location: SnapshotLocation, Format: "qcow2"}
}

// IsImage reports whether the snapshot is of a root disk alone.
func (s *Snapshot) IsImage() bool { return !s.AllDisks && s.Volume == "" }

// Of returns the instance or the volume that the snapshot is taken of.
func (s *Snapshot) Of() Address { return cmp.Or(s.Instance, s.Volume) }

// CopyOf returns the snapshot or the other volume that fills the volume, or "".
func (v *Volume) CopyOf() Address { return cmp.Or(v.Snapshot, v.SourceVolume) }
