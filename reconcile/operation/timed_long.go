package operation

import (
	"context"
	"io"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The calls that take as long as they take. They have no deadline, and are told of like the short ones.

func (t timed) long(name string, f func() error) error {
	began := time.Now()
	err := f()
	t.tell(name, began, err)
	return err
}

func (t timed) Migrate(
	ctx context.Context, uuid string, req hypervisor.MigrateRequest, progress func(hypervisor.Job),
) error {
	return t.long("Migrate", func() error { return t.Host.Migrate(ctx, uuid, req, progress) })
}

func (t timed) CopyDisk(
	ctx context.Context, uuid, disk, to string, progress func(hypervisor.Job),
) (still bool, err error) {
	err = t.long("CopyDisk", func() (err error) {
		still, err = t.Host.CopyDisk(ctx, uuid, disk, to, progress)
		return err
	})
	return still, err
}

func (t timed) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return t.long("UploadVolume", func() error { return t.Host.UploadVolume(ctx, pool, name, r, size, progress) })
}

func (t timed) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return t.long("UploadCompared", func() error { return t.Host.UploadCompared(ctx, pool, name, r, size, progress) })
}

func (t timed) DownloadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	return t.long("DownloadVolume", func() error { return t.Host.DownloadVolume(ctx, pool, name, w, progress) })
}
