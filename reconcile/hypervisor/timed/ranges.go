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
) (sum string, err error) {
	err = t.doCopy(ctx, "SumRange", func(ctx context.Context) (err error) {
		sum, err = t.host.SumRange(ctx, uuid, r, progress)
		return err
	})
	return sum, err
}
