package hypervisor

import (
	"context"
	"crypto/sha256"
	"errors"
)

// Ranges lets hosts copy and compare a disk a range at a time, without sending its data. Domains.EndCopy for the same
// uuid ends an abandoned call. The calls return ErrUnsupported if the host denies access to QEMU's monitor.
type Ranges interface {
	// CopyRange copies a range of a domain's qcow2 disk into To, an empty qcow2 volume of the same size. The domain may
	// run, and is not quiesced. Its job ends by itself, and To may get other blocks too. It needs a mark of that name for
	// a moment, which stays only if the call is abandoned.
	CopyRange(ctx context.Context, uuid string, c RangeCopy, mark string, progress func(JobProgress)) error
	// CopyStride is CopyRange for the start of a range, up to where that has had about so many bytes of data. It leaves
	// holes out. To also gets the old content of any block that the guest overwrites meanwhile, even after the call was
	// abandoned.
	CopyStride(ctx context.Context, of Owner, c RangeCopy, data int64, progress func(JobProgress)) (CopiedStride, error)
	// Stride returns how much of so much data one call of CopyStride should take.
	Stride(data int64) int64
	// MarkRanges sets a mark in a qcow2 disk, or has ranges count as changed since one. It returns ErrNotFound if that is
	// lost.
	MarkRanges(ctx context.Context, of Owner, m RangeMark) error
	// SumRange returns the checksums of what a guest would read in a range of files that nothing writes to. They are in
	// order, and the same for the same data, whichever files have it. Pieces of zeros are left out, and holes cost almost
	// no time.
	SumRange(ctx context.Context, uuid string, r RangeOfFiles, progress func(done, total int64)) ([]PieceSum, error)
}

// CopiedStride is the range that CopyStride has copied, and the bytes of data in it.
type CopiedStride struct {
	Range
	Data int64
}

// RangeMark describes a call of MarkRanges.
type RangeMark struct {
	Path, Mark string
	// Changed are pieces or slices of the disk, in order. Without any, the mark is set, and must be new.
	Changed []Range
}

// PieceSum is the SHA-256 of a piece or a slice of a disk, whose end zeros fill up. Where it begins with the disk, it is
// that of its HeadBytes and the SHA-256 of its rest.
type PieceSum struct {
	Range
	Sum [sha256.Size]byte
}

// SliceBytes is the length of the slices of a piece. Shorter ones would take a host longer than sending them.
const SliceBytes = 1 << 20

// DifferingPieces returns the ranges for which two results of SumRange differ, in order.
func DifferingPieces(a, b []PieceSum) (pieces []Range) {
	for len(a)+len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && b[0].Offset < a[0].Offset {
			a, b = b, a
		}
		if len(b) == 0 || a[0] != b[0] {
			pieces = append(pieces, a[0].Range)
		}
		if len(b) > 0 && b[0].Offset == a[0].Offset {
			b = b[1:]
		}
		a = a[1:]
	}
	return pieces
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
	// Below, if set, are the qcow2 files that Path is laid over, the nearest first, whatever its header says. They have
	// no backing files.
	Below []string
	Summed
}

// Summed is what gets checksums: each piece of a range, or else each slice of some of its pieces.
type Summed struct {
	Range
	Sliced []Range
}

// Units returns the ranges to sum, and the length of each checksum's part of them.
func (s Summed) Units() (ranges []Range, unit int64) {
	if len(s.Sliced) > 0 {
		return s.Sliced, SliceBytes
	}
	return []Range{s.Range}, PieceBytes
}
