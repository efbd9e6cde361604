package operation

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

func (t timedHost) CopyLayers(
	ctx context.Context, uuid string, c hypervisor.LayerCopy, progress func(hypervisor.SendProgress),
) error {
	return t.doCopy(ctx, "CopyLayers", func(ctx context.Context) error {
		return t.host.CopyLayers(ctx, uuid, c, progress)
	})
}
