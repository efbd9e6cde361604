package sim

import (
	"context"
	"encoding/binary"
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
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskStream, mark string,
) (done hypervisor.Copied, err error) {
	var snapshots []hypervisor.DiskCopy
	for _, d := range disks {
		if d.Snapshot != "" {
			snapshots = append(snapshots, hypervisor.DiskCopy{Path: d.Path, To: d.Snapshot})
		}
	}
	if len(snapshots) > 0 {
		_, err = c.takeSnapshots(ctx, "SnapshotDisks", hypervisor.Owner{}, snapshots)
	}
	if err == nil {
		done, err = c.BackUpDisks(context.WithValue(ctx, streamKey{}, true), of, hypervisor.CopiesOf(disks), mark,
			func(now hypervisor.JobProgress) { disks[0].Scanned(min(now.BytesDone, disks[0].Bytes)) })
	}
	for i := 0; i < len(disks) && err == nil; i++ {
		if !done.Incremental[i] {
			done.Incremental[i], err = c.limitToDifferences(ctx, disks[i])
		}
		if err == nil {
			err = c.sendCopy(ctx, disks[i])
		}
	}
	if err != nil {
		return hypervisor.Copied{}, err
	}
	return call(ctx, c, "StreamDisks", func(*txn) (hypervisor.Copied, error) { return done, nil })
}

// streamedCopy is the file that holds the copy of a disk until it is sent.
type streamedCopy struct {
	pool   hypervisor.Pool
	name   string
	length int64
	data   Data
}

// changeCopy replaces the blocks of a disk's copy by the result of change, and describes the copy.
func (c *conn) changeCopy(ctx context.Context, d hypervisor.DiskStream, change func(Data) Data) (streamedCopy, error) {
	return call(ctx, c.withoutFaults(), "StreamDisks", func(t *txn) (streamedCopy, error) {
		f := t.w.findFile(c.host, d.To)
		if f.volume == nil {
			return streamedCopy{}, fmt.Errorf("%w: %s is gone", hypervisor.ErrAborted, d.To)
		}
		if change != nil {
			t.setData(f, change(f.layer()))
		}
		pool := hypervisor.Pool{Path: f.pool.path, Shared: f.pool.host == ""}
		return streamedCopy{pool, f.name, f.fileBytes(), f.layer()}, nil
	})
}

// sumOfBlock returns the checksum of the cluster for which a block stands.
func sumOfBlock(value uint32) hypervisor.ClusterSum {
	return hypervisor.SumCluster(binary.BigEndian.AppendUint32(nil, value))
}

// limitToDifferences turns the full copy of a disk into an incremental one, if the caller has something to compare it
// with. Unlike a real copy it stays full if a block has become zero, because Data can't hide a block of an older file.
func (c *conn) limitToDifferences(ctx context.Context, d hypervisor.DiskStream) (limited bool, err error) {
	if d.Compare == nil || d.Bytes < diskBlocks*hypervisor.ClusterBytes {
		return false, nil
	}
	full, err := c.changeCopy(ctx, d, nil)
	if err != nil {
		return false, err
	}
	earlier := d.Compare(full.length)
	if earlier == nil {
		return false, nil
	}
	if err := c.DownloadVolume(ctx, full.pool, full.name, earlier.Read, nil); err != nil {
		return false, err
	}
	var differing uint32
	for i, value := range full.data {
		var was hypervisor.ClusterSum
		if _, err := earlier.Sums.ReadAt(was[:], int64(i*len(was))); err != nil {
			return false, err
		}
		if was != sumOfBlock(value) {
			if value == 0 {
				return false, nil
			}
			differing |= 1 << i
		}
	}
	_, err = c.changeCopy(ctx, d, func(all Data) Data { return all.Only(differing) })
	return true, err
}

func (c *conn) sendCopy(ctx context.Context, d hypervisor.DiskStream) error {
	file, err := c.changeCopy(ctx, d, nil)
	if err != nil {
		return err
	}
	return d.Save(file.length, func(w io.Writer) error {
		for i, value := range file.data {
			if value != 0 && d.Summed != nil {
				d.Summed(int64(i), sumOfBlock(value))
			}
		}
		return c.DownloadVolume(ctx, file.pool, file.name, w, nil)
	})
}
