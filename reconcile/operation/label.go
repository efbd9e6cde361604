package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Label describes files that no domain's stamp covers: a snapshot, the images of a shelved instance, or a volume. It is
// stored next to them, and a takeover rebuilds a lost record from it. An image gets its label once it is complete, and
// loses it once its instance is unshelved.
type Label struct {
	Cluster  string              `json:"cluster"`
	Fleet    string              `json:"fleet"`
	Machine  string              `json:"machine,omitempty"` // UUID of the host that made the files
	Snapshot *state.DiskSnapshot `json:"snapshot,omitempty"`
	Shelved  *state.Shelved      `json:"shelved,omitempty"`
	Volume   *state.Volume       `json:"volume,omitempty"` // without size and attachment, which change
	// Returning is set while the instance is being unshelved. If any host has a domain of it, the guest may have
	// written data that the images lack.
	Returning bool `json:"returning,omitempty"`
	// Firmware is the sealed copy that goes with a snapshot or a shelved instance.
	Firmware *state.Firmware `json:"firmware,omitempty"`
}

// newLabel returns a label for files on a host. The caller sets its subject.
func newLabel(st state.State, host spec.Address) Label {
	l := Label{Cluster: st.ClusterID, Fleet: st.Fleet}
	if h, ok := st.Hosts.Get(string(host)); ok {
		l.Machine = h.Inventory.UUID
	}
	return l
}

// SnapshotLabel returns the label of a snapshot.
func SnapshotLabel(st state.State, s *state.DiskSnapshot) Label {
	l := newLabel(st, s.Host)
	l.Snapshot, l.Firmware = s, st.FirmwareIn(s)
	return l
}

// ShelvedLabel returns the label of the images of a shelved instance.
func ShelvedLabel(st state.State, s *state.Shelved) Label {
	l := newLabel(st, s.Host)
	l.Shelved, l.Firmware = s, st.FirmwareOf(s.Instance.UUID)
	return l
}

// VolumeLabel returns the label of a volume.
func VolumeLabel(st state.State, v *state.Volume) Label {
	l, volume := newLabel(st, v.Host), *v
	volume.Host, volume.Instance, volume.Bytes, volume.Grows, volume.Making, volume.CreatedAt = "", "", 0, 0,
		false, time.Time{}
	if !v.Pool.Traits().Grows { // Its pool tells only a size that is rounded up.
		volume.Bytes = v.Bytes
	}
	l.Volume = &volume
	return l
}

// Files returns the names of the files that the label describes. The label is named after the first.
func (l Label) Files() []string {
	var names []string
	if l.Snapshot != nil {
		names = append(names, disk.NameOf(l.Snapshot.Disk.Path))
	}
	if l.Shelved != nil {
		for _, image := range l.Shelved.Images {
			names = append(names, disk.NameOf(image.Disk.Path))
		}
	}
	if l.Volume != nil {
		names = append(names, disk.NameOf(l.Volume.Path))
	}
	return names
}

// Name returns the label's file name, which includes a checksum of its content. The checksum omits the creation time,
// which the record learns last, and the machine, because a volume moves with its instance.
func (l Label) Name() string {
	l.Machine = ""
	text, _ := json.Marshal(l.mapTime(func(time.Time) time.Time { return time.Time{} }))
	return disk.LabelName(l.Files()[0], text)
}

// mapTime returns a copy of the label with at applied to its creation time.
func (l Label) mapTime(at func(time.Time) time.Time) Label {
	if l.Snapshot != nil {
		s := *l.Snapshot
		s.At, l.Snapshot = at(s.At), &s
	}
	if l.Shelved != nil {
		s := *l.Shelved
		s.At, l.Shelved = at(s.At), &s
	}
	return l
}

// Write stores the label in the pool of its files, replacing their previous label.
func (l Label) Write(ctx context.Context, h hypervisor.Host, pool hypervisor.Pool) error {
	// Whole seconds always encode to the same length.
	seconds := func(at time.Time) time.Time { return at.UTC().Truncate(time.Second) }
	text, err := json.MarshalIndent(l.mapTime(seconds), "", "  ")
	if err != nil {
		return fmt.Errorf("label of %s: %w", l.Files()[0], err)
	}
	return disk.WriteLabel(ctx, h, pool, l.Files()[0], l.Name(), append(text, '\n'))
}

// ReadLabel reads a label from a pool. It returns ErrImage if the label is malformed.
func ReadLabel(ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, name string) (*Label, error) {
	text, err := disk.ReadLabel(ctx, h, pool, name)
	if err != nil {
		return nil, err
	}
	var l Label
	if err := json.Unmarshal(text, &l); err != nil {
		return nil, fmt.Errorf("%w: label %s: %w", ErrImage, name, err)
	}
	if image, _ := disk.ImageOfLabel(name); len(l.Files()) == 0 || disk.StemOf(l.Files()[0]) != image {
		return nil, fmt.Errorf("%w: label %s is of %q", ErrImage, name, l.Files())
	}
	return &l, nil
}
