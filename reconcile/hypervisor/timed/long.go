package timed

import (
	"context"
	"io"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The calls in this file can take arbitrarily long. They are logged like the others, but have no deadline.

func (t timedHost) doUnbounded(name string, f func() error) error {
	began := time.Now()
	err := f()
	t.logCall(name, began, err)
	return err
}

// The time of the next four calls depends on the guest's memory, so their caller sets the deadline.

func (t timedHost) StartDomain(ctx context.Context, uuid string) error {
	return t.doUnbounded("StartDomain", func() error { return t.host.StartDomain(ctx, uuid) })
}

func (t timedHost) TryStart(ctx context.Context, uuid string) error {
	return t.doUnbounded("TryStart", func() error { return t.host.TryStart(ctx, uuid) })
}

func (t timedHost) SaveDomain(ctx context.Context, uuid string) error {
	return t.doUnbounded("SaveDomain", func() error { return t.host.SaveDomain(ctx, uuid) })
}

func (t timedHost) GrowDomain(ctx context.Context, uuid string, vcpus int, memoryMiB int64) error {
	return t.doUnbounded("GrowDomain", func() error { return t.host.GrowDomain(ctx, uuid, vcpus, memoryMiB) })
}

func (t timedHost) Migrate(
	ctx context.Context, uuid string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	return t.doUnbounded("Migrate", func() error { return t.host.Migrate(ctx, uuid, req, progress) })
}

func (t timedHost) CopyDisk(
	ctx context.Context, uuid, disk, to string, bytesPerSecond int64, progress func(hypervisor.JobProgress),
) (still bool, err error) {
	err = t.doCopy(ctx, "CopyDisk", func(ctx context.Context) (err error) {
		still, err = t.host.CopyDisk(ctx, uuid, disk, to, bytesPerSecond, progress)
		return err
	})
	return still, err
}

func (t timedHost) BackUpDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, mark string,
	progress func(hypervisor.JobProgress),
) (done hypervisor.Copied, err error) {
	err = t.doCopy(ctx, "BackUpDisks", func(ctx context.Context) (err error) {
		done, err = t.host.BackUpDisks(ctx, of, disks, mark, progress)
		return err
	})
	return done, err
}

func (t timedHost) LoadCopies(
	ctx context.Context, uuid string, load hypervisor.LoadRequest, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "LoadCopies", func(ctx context.Context) error {
		return t.host.LoadCopies(ctx, uuid, load, progress)
	})
}

func (t timedHost) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return t.doCopy(ctx, "UploadVolume", func(ctx context.Context) error {
		return t.host.UploadVolume(ctx, pool, name, r, size, progress)
	})
}

func (t timedHost) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return t.doCopy(ctx, "UploadCompared", func(ctx context.Context) error {
		return t.host.UploadCompared(ctx, pool, name, r, size, progress)
	})
}

func (t timedHost) DownloadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	return t.doCopy(ctx, "DownloadVolume", func(ctx context.Context) error {
		return t.host.DownloadVolume(ctx, pool, name, w, progress)
	})
}

func (t timedHost) DownloadRange(
	ctx context.Context, pool hypervisor.Pool, name string, offset, length int64, w io.Writer,
) error {
	return t.doCopy(ctx, "DownloadRange", func(ctx context.Context) error {
		return t.host.DownloadRange(ctx, pool, name, offset, length, w)
	})
}

func (t timedHost) SendVolume(
	ctx context.Context, uuid string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	return t.doCopy(ctx, "SendVolume", func(ctx context.Context) error {
		return t.host.SendVolume(ctx, uuid, req, progress)
	})
}

func (t timedHost) StreamDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskStream, mark string,
) (done hypervisor.Copied, err error) {
	err = t.doCopy(ctx, "StreamDisks", func(ctx context.Context) (err error) {
		done, err = t.host.StreamDisks(ctx, of, disks, mark)
		return err
	})
	return done, err
}
