package disk

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Readout asks a controller for the data of one disk, for a download. It has either Backup, Snapshot or Take.
type Readout struct {
	Of       spec.Address // the guest, volume, snapshot or backup
	Disk     string       // the disk's name in that
	Backup   *state.Backup
	Snapshot *state.DiskSnapshot
	// Take makes the temporary snapshot of a disk that is in use, under a name. It returns when the operation has ended.
	Take func(ctx context.Context, name string) error

	// Begin gets the size of the disk, before the first Write.
	Begin func(bytes int64) error
	// Write gets the data in no particular order, and must not keep p. What it doesn't get is zeros. Nothing can be
	// trusted unless the whole download succeeds.
	Write func(p []byte, offset int64) error
	// Progress gets how much of the stored files has been read.
	Progress func(done, total int64)
}

// NeedsCopy reports whether the disk is in use, or is the base of a snapshot, which has only a part of its data.
func (d Readout) NeedsCopy() bool {
	if d.Snapshot == nil {
		return d.Backup == nil
	}
	p, _ := d.Snapshot.Part(d.Disk)
	return p.IsBase()
}
