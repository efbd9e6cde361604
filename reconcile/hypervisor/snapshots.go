package hypervisor

import (
	"context"
	"strings"
)

// Snapshots takes snapshots of several disks at once. In a pool with the trait InstantSnapshots, a snapshot lies inside
// its volume, and its path is the volume's, "@" and a name that is never used again. CopyVolume reads that path, and no
// list of volumes has it.
type Snapshots interface {
	// SnapshotDisks keeps disks of a domain as they are at one instant. Each To is the path of an instant snapshot of
	// its disk, an overlay, or as in BackUpDisks, which this call is otherwise like. With several kinds, a running guest
	// is paused for a moment. After a failure it may still be paused, and some of the snapshots may exist. A domain that
	// is off can get overlays too, unless it has a managed save. So can a lone disk.
	SnapshotDisks(ctx context.Context, of Owner, disks []DiskCopy, progress func(JobProgress)) (quiesced bool, err error)
	// SnapshotVolume takes the instant snapshot with a path, of a volume that no domain has. Domains.EndCopy for the
	// same uuid ends the call.
	SnapshotVolume(ctx context.Context, uuid, snapshot string) error
	// DeleteSnapshot deletes an instant snapshot if it exists. Its volume may be in use on any host.
	DeleteSnapshot(ctx context.Context, snapshot string) error
}

// InstantName returns the name of the instant snapshot that To stands for, or "" if that is a copy.
func (d DiskCopy) InstantName() string {
	if name, ok := strings.CutPrefix(d.To, d.Path+"@"); ok && TypeOf(d.Path).Traits().InstantSnapshots {
		return name
	}
	return ""
}

// CountKinds returns how many of the three ways to keep a disk are among some.
func CountKinds(disks []DiskCopy) int {
	kinds := map[[2]bool]bool{}
	for _, d := range disks {
		kinds[[2]bool{d.Overlays, d.InstantName() != ""}] = true
	}
	return len(kinds)
}
