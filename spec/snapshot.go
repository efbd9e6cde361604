package spec

// Snapshot is what the root disk of an instance holds when the block is applied first, kept as an image as long as the
// block is there.
type Snapshot struct {
	Address  Address `json:"address"`
	Name     string  `json:"name"`
	Source   Source  `json:"source,omitzero"`
	Instance Address `json:"instance"` // of which it is made; it may be gone once that has happened
}

// SnapshotLocation is the source of images that are snapshots: the record knows where they are.
const SnapshotLocation = "snapshot"

// Image returns the snapshot as the image that instances name, as far as a spec knows it.
func (s *Snapshot) Image() Image {
	return Image{Address: s.Address, Name: s.Name, Source: s.Source, Location: SnapshotLocation, Format: "qcow2"}
}
