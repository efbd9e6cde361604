package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) CopyRange(
	ctx context.Context, uuid string, c hypervisor.RangeCopy, mark string, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "CopyRange", func(ctx context.Context) error {
		return t.host.CopyRange(ctx, uuid, c, mark, progress)
	})
}

func (t timedHost) SumRange(
	ctx context.Context, uuid string, r hypervisor.RangeOfFiles, progress func(done, total int64),
) (sum []hypervisor.PieceSum, err error) {
	err = t.doCopy(ctx, "SumRange", func(ctx context.Context) (err error) {
		sum, err = t.host.SumRange(ctx, uuid, r, progress)
		return err
	})
	return sum, err
}

func (t timedHost) CopyStride(
	ctx context.Context, of hypervisor.Owner, c hypervisor.RangeCopy, data int64, progress func(hypervisor.JobProgress),
) (copied hypervisor.CopiedStride, err error) {
	err = t.doCopy(ctx, "CopyStride", func(ctx context.Context) (err error) {
		copied, err = t.host.CopyStride(ctx, of, c, data, progress)
		return err
	})
	return copied, err
}

func (t timedHost) Stride(data int64) int64 { return t.host.Stride(data) }

func (t timedHost) MarkRanges(ctx context.Context, of hypervisor.Owner, m hypervisor.RangeMark) error {
	return t.doCopy(ctx, "MarkRanges", func(ctx context.Context) error { return t.host.MarkRanges(ctx, of, m) })
}
