package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// blocksIn returns the bitmap of the blocks in a range of a disk. They are spread evenly over its bytes.
func blocksIn(r hypervisor.Range, bytes int64) (bitmap uint32) {
	for i := range int64(diskBlocks) {
		if at := i * (bytes / diskBlocks); r.Offset <= at && at < r.End() {
			bitmap |= 1 << i
		}
	}
	return bitmap
}

// readRange returns the blocks in a range of a file, with its backing files.
func (w *World) readRange(h *host, file string, r hypervisor.Range) (Data, error) {
	data, err := w.readChain(h, file)
	if err != nil {
		return data, err
	}
	return data.Only(blocksIn(r, w.findFile(h, file).Bytes)), nil
}

// CopyRange implements hypervisor.Ranges. It meets the faults of CopyDisk too.
func (c *conn) CopyRange(
	ctx context.Context, uuid string, copied hypervisor.RangeCopy, _ string, progress func(hypervisor.JobProgress),
) error {
	data, err := call(ctx, c, "CopyRange", func(t *txn) (Data, error) {
		return t.w.readRange(c.host, copied.Path, copied.Range)
	})
	if err != nil {
		return err
	}
	return c.copyDisk(ctx, hypervisor.OfDomain(uuid), copied.Path, copied.To, progress, &capture{data, true})
}

// Stride implements hypervisor.Ranges. Without Options.Stride, no disk is worth splitting.
func (c *conn) Stride(data int64) int64 {
	if c.world.opts.Stride == 0 {
		return math.MaxInt64 / 4
	}
	return 1
}

// CopyStride implements hypervisor.Ranges. It takes Options.Stride blocks, and meets the faults of CopyDisk too.
func (c *conn) CopyStride(
	ctx context.Context, of hypervisor.Owner, copied hypervisor.RangeCopy, _ int64, progress func(hypervisor.JobProgress),
) (hypervisor.CopiedStride, error) {
	stride := hypervisor.CopiedStride{Range: copied.Range}
	data, err := call(ctx, c, "CopyStride", func(t *txn) (Data, error) {
		data, err := t.w.readRange(c.host, copied.Path, copied.Range)
		for i, value := range data {
			if value != 0 && stride.Data == int64(t.w.opts.Stride) {
				stride.Length = offsetOfBlock(i, t.w.findFile(c.host, copied.Path).Bytes) - stride.Offset
				return data.Only(1<<i - 1), err
			} else if value != 0 {
				stride.Data++
			}
		}
		return data, err
	})
	if err == nil {
		err = c.copyDisk(ctx, of, copied.Path, copied.To, progress, &capture{data, true})
	}
	if err != nil {
		return hypervisor.CopiedStride{}, err
	}
	return call(ctx, c.withoutFaults(), "CopyStride", func(t *txn) (hypervisor.CopiedStride, error) {
		if made := t.w.findFile(c.host, copied.To); made.volume != nil {
			made.Written = writeMark{} // as in BackUpDisks
			t.logVolume(made.pool, made.name)
		}
		return stride, nil
	})
}

// MarkRanges implements hypervisor.Ranges. Unlike a real host, it refuses a disk whose blocks don't begin at pieces, and
// a block of zeros, with which Data can't hide one of an older file.
func (c *conn) MarkRanges(ctx context.Context, of hypervisor.Owner, m hypervisor.RangeMark) error {
	_, err := call(ctx, c, "MarkRanges", func(t *txn) (none, error) {
		data, err := t.w.readChain(c.host, m.Path)
		if _, missing := c.host.findOwner(of); err != nil || missing != nil {
			return none{}, cmp.Or(err, missing)
		}
		f, changed := t.w.findFile(c.host, m.Path), uint32(0)
		for _, r := range m.Changed {
			changed |= blocksIn(r, f.Bytes)
		}
		switch _, exists := f.Dirty[m.Mark]; {
		case f.Format != "qcow2", f.Bytes%(diskBlocks*hypervisor.PieceBytes) != 0, changed&^data.Differs(Data{}) != 0:
			return none{}, fmt.Errorf("%w: %s can't be marked", hypervisor.ErrUnsupported, m.Path)
		case !exists && len(m.Changed) > 0:
			return none{}, fmt.Errorf("%w: the mark %s is lost", hypervisor.ErrNotFound, m.Mark)
		case !exists:
			f.Marks, f.Dirty = f.Marks+" "+m.Mark, orEmpty(f.Dirty)
		}
		f.Dirty[m.Mark] |= changed
		t.logVolume(f.pool, f.name)
		return none{}, nil
	})
	return err
}

// SumRange implements hypervisor.Ranges.
func (c *conn) SumRange(
	ctx context.Context, _ string, r hypervisor.RangeOfFiles, progress func(done, total int64),
) ([]hypervisor.PieceSum, error) {
	const method = "SumRange"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return nil, c.admissionError(method, admitted)
	}
	sums, err := call(ctx, c.withoutFaults(), method, func(t *txn) ([]hypervisor.PieceSum, error) {
		var data Data
		for _, file := range append([]string{r.Path}, r.Below...) {
			below, err := t.w.readRange(c.host, file, r.Range)
			if err != nil {
				return nil, err
			}
			data = data.Over(below)
		}
		return sumBlocks(data, t.w.findFile(c.host, r.Path).Bytes, r.Summed), nil
	})
	if err != nil {
		return nil, err
	}
	total := int64(len(sums)) * hypervisor.PieceBytes
	report := func(done int64) { progress(done, total) }
	return sums, c.transfer(ctx, method, admitted.cut, total, report, func(int64) error { return nil })
}

// offsetOfBlock returns where a block begins in a disk of so many bytes. The block after the last begins at its end.
func offsetOfBlock(block int, bytes int64) int64 {
	if block == diskBlocks {
		return bytes
	}
	return int64(block) * (bytes / diskBlocks)
}

// sumBlocks returns the checksums of the pieces or slices at which blocks of a disk of so many bytes begin.
func sumBlocks(data Data, bytes int64, s hypervisor.Summed) (sums []hypervisor.PieceSum) {
	ranges, unit := s.Units()
	for _, r := range ranges {
		for i, value := range data.Only(blocksIn(r, bytes)) {
			if value != 0 {
				sums = append(sums, hypervisor.PieceSum{
					Range: hypervisor.Range{Offset: offsetOfBlock(i, bytes), Length: unit},
					Sum:   sha256.Sum256(binary.BigEndian.AppendUint32(nil, value)),
				})
			}
		}
	}
	return sums
}

// SumCopies implements hypervisor.Merger.
func (*World) SumCopies(bytes int64, copies []hypervisor.OpenCopy, s hypervisor.Summed) ([]hypervisor.PieceSum, error) {
	head := make([]byte, headSize)
	_, err := openCopies(copies).ReadAt(head, 0)
	return sumBlocks(ParseData(head), bytes, s), err
}
