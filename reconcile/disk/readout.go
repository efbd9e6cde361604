package disk

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ErrNoRanges means that a backup can only be downloaded whole.
var ErrNoRanges = errors.New("the backup can't be read in ranges")

// Readout asks a controller for the data of one disk, for a download. It has either Backup, Snapshot or Take.
type Readout struct {
	Of       spec.Address // the guest, volume, snapshot or backup
	Disk     string       // the disk's name in that
	Backup   *state.Backup
	Snapshot *state.DiskSnapshot
	// Take makes the temporary snapshot of a disk that is in use, under a name. It returns when the operation has ended.
	Take func(ctx context.Context, name string) error

	// Bookmark, unless it is "", is one that Reached has got. If it no longer fits, the download begins anew.
	Bookmark string
	// Length, unless it is 0, asks only for so many bytes of a backup, from Offset on.
	Offset, Length int64

	// Begin gets the size of the disk, before the first Write. goesOn says that the data before Bookmark is left out.
	// at is the instant of a temporary copy that an earlier download has made, or zero.
	Begin func(bytes int64, goesOn bool, at time.Time) error
	// Reached gets a bookmark from time to time, once Write has got all data before it. It gets "" if that
	// data has turned out damaged.
	Reached func(bookmark string) error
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
