package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) SnapshotDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	err = t.doCopy(ctx, "SnapshotDisks", func(ctx context.Context) (err error) {
		quiesced, err = t.host.SnapshotDisks(ctx, of, disks, progress)
		return err
	})
	return quiesced, err
}

func (t timedHost) SnapshotVolume(ctx context.Context, uuid, snapshot string) error {
	return t.doUnbounded("SnapshotVolume", func() error { return t.host.SnapshotVolume(ctx, uuid, snapshot) })
}

func (t timedHost) DeleteSnapshot(ctx context.Context, snapshot string) error {
	return t.do(ctx, "DeleteSnapshot", t.call, func(ctx context.Context) error {
		return t.host.DeleteSnapshot(ctx, snapshot)
	})
}
