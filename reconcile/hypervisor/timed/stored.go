package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) ChecksumFile(
	ctx context.Context, uuid string, pool hypervisor.Pool, name string, bytesPerSecond int64,
	progress func(done, total int64),
) (sum hypervisor.FileSum, err error) {
	err = t.doCopy(ctx, "ChecksumFile", func(ctx context.Context) (err error) {
		sum, err = t.host.ChecksumFile(ctx, uuid, pool, name, bytesPerSecond, progress)
		return err
	})
	return sum, err
}
