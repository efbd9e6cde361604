package sim

import (
	"context"
	"fmt"
	"math/bits"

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

// SumRange implements hypervisor.Ranges.
func (c *conn) SumRange(
	ctx context.Context, _ string, r hypervisor.RangeOfFiles, progress func(done, total int64),
) (string, error) {
	const method = "SumRange"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return "", c.admissionError(method, admitted)
	}
	data, err := call(ctx, c.withoutFaults(), method, func(t *txn) (Data, error) {
		top, err := t.w.readRange(c.host, r.Path, r.Range)
		if err != nil || r.Below == "" {
			return top, err
		}
		below, err := t.w.readRange(c.host, r.Below, r.Range)
		return top.Over(below), err
	})
	if err != nil {
		return "", err
	}
	total := int64(bits.OnesCount32(data.Differs(Data{}))) * hypervisor.PieceBytes
	report := func(done int64) { progress(done, total) }
	return fmt.Sprint(data), c.transfer(ctx, method, admitted.cut, total, report, func(int64) error { return nil })
}
