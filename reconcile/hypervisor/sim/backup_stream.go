package sim

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// streamKey marks the context of a copy that takes no room in its target.
type streamKey struct{}

// roomFor returns the room that a copy takes for that many bytes.
func roomFor(ctx context.Context, bytes int64) int64 {
	if ctx.Value(streamKey{}) != nil {
		return 0
	}
	return bytes
}

// StreamDisks is BackUpDisks and DownloadVolume, and meets the faults of both. Its own strike after the last byte.
func (c *conn) StreamDisks(
	ctx context.Context, uuid string, disks []hypervisor.DiskStream, mark string,
) (done hypervisor.Copied, err error) {
	var snapshots []hypervisor.DiskCopy
	for _, d := range disks {
		if d.Snapshot != "" {
			snapshots = append(snapshots, hypervisor.DiskCopy{Path: d.Path, To: d.Snapshot})
		}
	}
	if len(snapshots) > 0 {
		_, err = c.takeSnapshots(ctx, "SnapshotDisks", snapshots)
	}
	if err == nil {
		done, err = c.BackUpDisks(context.WithValue(ctx, streamKey{}, true), uuid, hypervisor.CopiesOf(disks), mark,
			func(now hypervisor.JobProgress) { disks[0].Scanned(min(now.BytesDone, disks[0].Bytes)) })
	}
	for i := 0; i < len(disks) && err == nil; i++ {
		err = c.sendCopy(ctx, disks[i])
	}
	if err != nil {
		return hypervisor.Copied{}, err
	}
	return call(ctx, c, "StreamDisks", func(*txn) (hypervisor.Copied, error) { return done, nil })
}

func (c *conn) sendCopy(ctx context.Context, d hypervisor.DiskStream) error {
	var pool hypervisor.Pool
	var name string
	length, err := call(ctx, c.withoutFaults(), "StreamDisks", func(t *txn) (int64, error) {
		f := t.w.findFile(c.host, d.To)
		if f.volume == nil {
			return 0, fmt.Errorf("%w: %s is gone", hypervisor.ErrAborted, d.To)
		}
		pool, name = hypervisor.Pool{Path: f.pool.path, Shared: f.pool.host == ""}, f.name
		return f.fileBytes(), nil
	})
	if err != nil {
		return err
	}
	return d.Save(length, func(w io.Writer) error { return c.DownloadVolume(ctx, pool, name, w, nil) })
}
