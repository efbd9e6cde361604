package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Label says what a file is that no domain tells of: a snapshot, the images of a shelved instance, a volume. It is
// written beside that one, and a lost record is rebuilt from it. An image has none before it is whole, and none when an
// instance has come back from it.
type Label struct {
	Cluster  string              `json:"cluster"`
	Fleet    string              `json:"fleet"`
	Machine  string              `json:"machine,omitempty"` // UUID of the host on which it was made
	Snapshot *state.DiskSnapshot `json:"snapshot,omitempty"`
	Shelved  *state.Shelved      `json:"shelved,omitempty"`
	Volume   *state.Volume       `json:"volume,omitempty"` // but for its size and who has it: these change
	// Returning: the instance is coming back from the images. If any host has a domain of it, its guest may have
	// written what they don't have.
	Returning bool `json:"returning,omitempty"`
}

// newLabel returns a label of what is on a host, without saying what it is of.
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
	l.Snapshot = s
	return l
}

// ShelvedLabel returns the label of the images of a shelved instance.
func ShelvedLabel(st state.State, s *state.Shelved) Label {
	l := newLabel(st, s.Host)
	l.Shelved = s
	return l
}

// VolumeLabel returns the label of a volume.
func VolumeLabel(st state.State, v *state.Volume) Label {
	l, what := newLabel(st, v.Host), *v
	what.Host, what.Instance, what.Bytes, what.Grows, what.Making, what.CreatedAt = "", "", 0, 0, false, time.Time{}
	l.Volume = &what
	return l
}

// Files returns the names of the files that the label is about. It is beside the first one.
func (l Label) Files() []string {
	var names []string
	if l.Snapshot != nil {
		names = append(names, path.Base(l.Snapshot.Disk.Path))
	}
	if l.Shelved != nil {
		for _, image := range l.Shelved.Images {
			names = append(names, path.Base(image.Disk.Path))
		}
	}
	if l.Volume != nil {
		names = append(names, path.Base(l.Volume.Path))
	}
	return names
}

// Name returns the name of the label's file. When the image was made has no part in it, for the record finds that out
// last, nor has where: a volume moves with its instance.
func (l Label) Name() string {
	l.Machine = ""
	text, _ := json.Marshal(l.madeAt(func(time.Time) time.Time { return time.Time{} }))
	return disk.LabelName(l.Files()[0], text)
}

// madeAt returns the label with another time.
func (l Label) madeAt(at func(time.Time) time.Time) Label {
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

// Write makes the label in the pool of its files, in place of what is there.
func (l Label) Write(ctx context.Context, h hypervisor.Host, pool hypervisor.Pool) error {
	// which always take as many letters
	seconds := func(at time.Time) time.Time { return at.UTC().Truncate(time.Second) }
	text, err := json.MarshalIndent(l.madeAt(seconds), "", "  ")
	if err != nil {
		return fmt.Errorf("label of %s: %w", l.Files()[0], err)
	}
	return disk.WriteLabel(ctx, h, pool, l.Files()[0], l.Name(), append(text, '\n'))
}

// ReadLabel reads a label that a pool has. One that can't be made sense of is ErrImage.
func ReadLabel(ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, name string) (*Label, error) {
	text, err := disk.ReadLabel(ctx, h, pool, name)
	if err != nil {
		return nil, err
	}
	var l Label
	if err := json.Unmarshal(text, &l); err != nil {
		return nil, fmt.Errorf("%w: label %s: %w", ErrImage, name, err)
	}
	if image, _ := disk.Labelled(name); len(l.Files()) == 0 || disk.Bare(l.Files()[0]) != image {
		return nil, fmt.Errorf("%w: label %s is of %q", ErrImage, name, l.Files())
	}
	return &l, nil
}
