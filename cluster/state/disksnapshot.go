package state

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// snapshotRetention is how long the trash keeps the file of a discarded snapshot.
const snapshotRetention = 24 * time.Hour

// DiskSnapshot has disks as they were at one instant. In its simplest form it is a copy of a root disk, which other
// pools cache like any image.
//
// A snapshot of a whole guest or of a volume has Parts instead. Pool and Disk are then those of the part that has the
// label, which is a local one unless all are shared.
type DiskSnapshot struct {
	Address    spec.Address      `json:"address"`  // snapshot.NAME
	Instance   spec.Address      `json:"instance"` // the instance that it was taken from
	Host       spec.Address      `json:"host"`     // where the file is; any host for a shared pool
	Pool       Pool              `json:"pool"`
	Disk       Disk              `json:"disk"`
	Digest     string            `json:"digest,omitempty"`     // "sha256:..." of the file
	FileBytes  int64             `json:"file_bytes,omitempty"` // length of the file
	Still      bool              `json:"still,omitempty"`      // the guest agent quiesced the file systems
	Running    bool              `json:"running,omitempty"`    // the guest was running
	At         time.Time         `json:"at,omitzero"`
	MinRAM     spec.MiB          `json:"min_ram,omitempty"` // inherited from the instance's image
	Properties map[string]string `json:"properties,omitempty"`
	// Asked is set if a command rather than a block requested the snapshot. It then stays until a command discards it.
	Asked bool `json:"asked,omitempty"`
	// ScheduledFor is the instance's UUID if its backup block has taken the snapshot, which is then rotated.
	ScheduledFor string `json:"backup_of,omitempty"`

	// Checksum, if set, is that of the file, and Digest only names it in caches; see PieceDigestPrefix.
	Checksum string `json:"checksum,omitempty"`

	// FirstFile is the SnapshotPart.First of a snapshot without Parts.
	FirstFile string `json:"first_file,omitempty"`

	// Message is the reason that was given for taking it.
	Message string `json:"message,omitempty"`
	// Only names the disks of an AllDisks snapshot for which fewer were asked, separated by commas.
	Only string `json:"only,omitempty"`
	// Overlaid names, in the same way, the disks whose files are to become bases. Only an operation has it.
	Overlaid string `json:"overlaid,omitempty"`

	AllDisks bool           `json:"all_disks,omitempty"`
	Volume   spec.Address   `json:"volume,omitempty"` // the volume that it was taken from, if Instance is empty
	UUID     string         `json:"uuid,omitempty"`   // of that instance or volume
	Parts    []SnapshotPart `json:"parts,omitempty"`
	// Temporary is set if the snapshot only serves a clone or a download, and is discarded once that has ended.
	Temporary bool `json:"temporary,omitempty"`
	// Guest describes Instance at that time.
	Guest *BackupGuest `json:"guest,omitempty"`
	// Trash is set if the snapshot only describes disks in the trash, and is their Trash.Name.
	Trash string `json:"trash,omitempty"`
	// Download names the only disk of a Temporary snapshot that a download reads. Such a snapshot goes straight to the
	// trash, and has expired there, so that it can't outlast a reader that dies.
	Download string `json:"download,omitempty"`
}

// needsBlock reports whether only a block can have asked for the snapshot, which may be nil.
func (s *DiskSnapshot) needsBlock() bool {
	return s != nil && !s.Asked && s.ScheduledFor == "" && !s.Temporary
}

// IsForDownload reports whether the snapshot, which may be nil, only serves a download.
func (s *DiskSnapshot) IsForDownload() bool { return s != nil && s.Download != "" }

// Image returns the snapshot's root disk as an image that instances can be built from.
func (s *DiskSnapshot) Image() *spec.Image {
	image := &spec.Image{
		Address: s.Address, Name: s.Address.Short(), Location: spec.SnapshotLocation, Checksum: s.ImageDigest(),
		Format: s.Disk.Format, MinDisk: spec.MiB(s.Disk.MiB()), MinRAM: s.MinRAM, Properties: s.Properties,
	}
	if at := slices.IndexFunc(s.Parts, SnapshotPart.isRoot); at >= 0 {
		root := s.Parts[at]
		image.Format, image.MinDisk = root.Disk.Format, spec.MiB((&Disk{Bytes: root.Of.Bytes}).MiB())
		if root.Image != nil {
			image.MinRAM, image.Properties = root.Image.MinRAM, root.Image.Properties
		}
		if s.Guest != nil { // Only the domain tells the hardware of an adopted guest.
			image.Properties = spec.MergeProperties(s.Guest.Properties, image.Properties)
		}
	}
	return image
}

// ImageDigest returns what names the snapshot's root disk in caches, or "" if it has none. The digest of a part is that
// of a name which no other data ever has.
func (s *DiskSnapshot) ImageDigest() string {
	at := slices.IndexFunc(s.Parts, SnapshotPart.isRoot)
	if at < 0 {
		return s.Digest
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(s.Parts[at].Key())))
}

// Wanted returns the desired spec with all snapshots added to its images, since instances can be built from them. A
// snapshot that is not taken yet gets the size and properties of its instance. The result is nil before the first
// revision.
func (st State) Wanted() *Desired {
	if st.Desired == nil || st.Snapshots.Len() == 0 && len(st.Desired.Spec.Snapshots) == 0 {
		return st.Desired
	}
	desired, index := *st.Desired, *st.Desired.Index
	index.Images = maps.Clone(index.Images)
	for i := range desired.Spec.Snapshots {
		s := &desired.Spec.Snapshots[i]
		in, ok := st.Instances.Get(string(s.Instance))
		if of := index.Images[s.Address]; ok && of != nil {
			image := *of
			image.MinDisk = spec.MiB(in.Size.DiskMiB)
			if built := index.Images[in.Image]; built != nil {
				image.MinRAM, image.Properties = built.MinRAM, built.Properties
			}
			if in.KeepsProperties {
				image.Properties = in.ImageProperties
			}
			image.Properties = spec.MergeProperties(image.Properties, in.Setup.OrNone().Properties)
			index.Images[s.Address] = &image
		}
	}
	for _, s := range st.Snapshots.All() {
		index.Images[s.Address] = s.Image()
	}
	desired.Index = &index
	return &desired
}

// maxSnapshotMessage limits DiskSnapshot.Message, which the label has too.
const maxSnapshotMessage = 200

// StorableMessage returns as much of the reason for an approval as all members can keep in its event.
func (st State) StorableMessage(message string) string {
	if st.isBelow(levelDefaults) {
		return ""
	}
	return phrase.Truncate(message, maxSnapshotMessage)
}

// WithMessage returns operations whose snapshots have the reason that was given for their approval, if all members can
// keep that.
func (st State) WithMessage(ops []Operation, message string) []Operation {
	if message == "" || st.isBelow(levelDefaults) {
		return ops
	}
	ops = slices.Clone(ops)
	for i := range ops {
		if s := ops[i].Snapshot; s != nil && !s.Temporary && s.ScheduledFor == "" {
			ops[i].Snapshot = new(*s)
			ops[i].Snapshot.Message = phrase.Truncate(message, maxSnapshotMessage)
		}
	}
	return ops
}

// recordSnapshot records the snapshot that an operation has taken.
func (t *transition) recordSnapshot(op *Operation, found *DiskSnapshot) {
	if op.Snapshot == nil || found == nil {
		return
	}
	s := op.Took(found, t.Time)
	s.Host = t.currentAddress(s.Host)
	t.addAskedProperties(s)
	t.discardSnapshot(s.Address, snapshotRetention)
	t.Snapshots = t.Snapshots.With(string(s.Address), s)
	if op.Snapshot.IsForDownload() {
		t.discardSnapshot(s.Address, 0)
		return
	}
	t.rotateSnapshots(op, s)
	t.rotateSeries(s)
}

// discardSnapshot moves the file of a snapshot to the trash for the given retention.
func (t *transition) discardSnapshot(address spec.Address, retention time.Duration) {
	t.discardSnapshotAs("", address, retention)
}

// discardSnapshotAs is discardSnapshot with a class for its event.
func (t *transition) discardSnapshotAs(routine Routine, address spec.Address, retention time.Duration) {
	s, ok := t.Snapshots.Get(string(address))
	if !ok {
		return
	}
	t.copyImageProperties(map[spec.Address]*spec.Image{address: s.Image()})
	t.Snapshots = t.Snapshots.Without(string(address))
	if o, ok := t.Objects.Get(string(address)); ok && o.Block == (Block{}) && o.Change == nil {
		t.Objects = t.Objects.Without(string(address)) // It only held the client's attributes.
	}
	for _, p := range s.AllParts() {
		t.trashPart(s.Address, s.Host, p, retention)
	}
	if s.Temporary {
		return
	}
	t.addEvent(Event{
		Kind: "snapshot", Address: s.Address, Message: fmt.Sprintf("discarded; its file is kept for %s", retention),
		Routine: routine,
	})
}

// applyDiscards discards the addresses in c.Discard, and clears Asked on snapshots that now have a block.
func (t *transition) applyDiscards(c *Approve) {
	for _, address := range c.Discard {
		t.discardSnapshot(address, snapshotRetention)
		t.discardShelved(address, c)
		t.writeOff(address)
	}
	if t.Snapshots.Len() == 0 || t.Desired == nil {
		return
	}
	for i := range t.Desired.Spec.Snapshots {
		if s, ok := t.Snapshots.Get(string(t.Desired.Spec.Snapshots[i].Address)); ok && s.Asked {
			kept := *s
			kept.Asked = false
			t.Snapshots = t.Snapshots.With(string(kept.Address), &kept)
		}
	}
}

// moveSnapshots applies a moved block to the addresses, instances and hosts of snapshots.
func (t *transition) moveSnapshots(m spec.Moved) {
	if t.Snapshots.Len() == 0 {
		return
	}
	t.Snapshots = rebuildMap(t.Snapshots, func(s *DiskSnapshot) string {
		if to := m.Now(s.Address); to != s.Address {
			if _, taken := t.Snapshots.Get(string(to)); !taken {
				s.Address = to
			}
		}
		s.Instance, s.Host = m.Now(s.Instance), m.Now(s.Host)
		return string(s.Address)
	})
}

// WantedImage returns the image that Wanted has at an address, or nil, without going through all backups of the fleet.
func (st State) WantedImage(address spec.Address) *spec.Image {
	if s, ok := st.Snapshots.Get(string(address)); ok {
		return s.Image()
	}
	if st.Desired == nil {
		return nil
	}
	st.Snapshots = Map[*DiskSnapshot]{}
	return st.Wanted().Index.Images[address]
}
