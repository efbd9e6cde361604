package hypervisor

import (
	"context"
	"errors"
)

// Ranges lets two hosts compare a range of a disk without sending its data. Domains.EndCopy for the same uuid ends an
// abandoned call. Both calls return ErrUnsupported if the host denies access to QEMU's monitor.
type Ranges interface {
	// CopyRange copies a range of a domain's qcow2 disk into To, an empty qcow2 volume of the same size. The domain may
	// run, and is not quiesced. Its job ends by itself, and To may get other blocks too. It needs a mark of that name for
	// a moment, which stays only if the call is abandoned.
	CopyRange(ctx context.Context, uuid string, c RangeCopy, mark string, progress func(JobProgress)) error
	// SumRange returns a checksum of what a guest would read in a range of files that nothing writes to. It is the same
	// for the same data, whichever files have it, and whether zeros are stored or not. Holes cost almost no time.
	SumRange(ctx context.Context, uuid string, r RangeOfFiles, progress func(done, total int64)) (string, error)
}

// ErrUnreadable means that QEMU has opened a file, and has failed to read it.
var ErrUnreadable = errors.New("the file can't be read")

// Range is a part of a disk. It begins at a multiple of PieceBytes, and ends at one or with the disk.
type Range struct{ Offset, Length int64 }

// End returns the offset of the first byte after the range.
func (r Range) End() int64 { return r.Offset + r.Length }

// RangeCopy is the copy of a range of the disk Path.
type RangeCopy struct {
	Path, To string
	Range
}

// RangeOfFiles is a range of a qcow2 file with its backing files.
type RangeOfFiles struct {
	Path string
	// Below, if set, is the qcow2 file that Path is laid over, whatever its header says. It has no backing file.
	Below string
	Range
}
