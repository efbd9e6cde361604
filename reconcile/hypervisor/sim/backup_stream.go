package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"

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
	copies := hypervisor.CopiesOf(disks)
	for i, d := range disks {
		if d.Resume != nil { // Its marks are looked at afterwards.
			copies[i].Since = ""
		}
	}
	if err == nil {
		done, err = c.BackUpDisks(context.WithValue(ctx, streamKey{}, true), of, copies, mark,
			func(now hypervisor.JobProgress) { disks[0].Scanned(min(now.BytesDone, disks[0].Bytes)) })
	}
	for i := 0; i < len(disks) && err == nil; i++ {
		done.Incremental[i], err = c.sendDisk(ctx, of, disks[i], done.Incremental[i])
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

const allBlocks = 1<<diskBlocks - 1

// sendDisk sends what the caller lacks of the copy of a disk, and reports whether that adds to earlier files.
func (c *conn) sendDisk(ctx context.Context, of hypervisor.Owner, d hypervisor.DiskStream, isLimited bool) (bool, error) {
	whole, err := c.changeCopy(ctx, d, nil)
	if err != nil {
		return false, err
	}
	var known, changed uint32
	if isLimited {
		known, changed = allBlocks, allBlocks
	} else if d.Resume != nil {
		if known, changed, err = c.findResumedChanges(ctx, of, d); err != nil {
			return false, err
		}
	}
	first, adds := 0, known == allBlocks
	if !adds {
		var differing uint32
		if differing, adds, err = c.findDifferences(ctx, d, whole); err != nil {
			return false, err
		}
		changed |= differing &^ known
	}
	if !adds {
		changed = allBlocks
	}
	if d.Resume != nil && known != 0 {
		first = bits.OnesCount32(blocksIn(hypervisor.Range{Length: d.Resume.Reached}, d.Bytes))
	}
	return adds, c.sendParts(ctx, d, whole.data.Only(changed), adds, first)
}

// findResumedChanges returns the blocks of which the marks of a resumed disk tell, and those that have changed.
func (c *conn) findResumedChanges(
	ctx context.Context, of hypervisor.Owner, d hypervisor.DiskStream,
) (known, changed uint32, err error) {
	_, err = call(ctx, c.withoutFaults(), "StreamDisks", func(t *txn) (none, error) {
		owner, err := c.host.findOwner(of)
		f := t.w.findFile(c.host, d.Path)
		if err != nil || f.volume == nil {
			return none{}, fmt.Errorf("%w: %s is gone", hypervisor.ErrAborted, d.Path)
		}
		dirtySince := func(mark string) (bitmap uint32, kept bool) {
			for _, m := range owner.Marks {
				if d.MarkInMemory && m.Path == d.Path && m.Name == mark {
					return m.Dirty, true
				}
			}
			bitmap, kept = f.Dirty[mark]
			return bitmap, kept
		}
		if dirty, kept := dirtySince(d.Resume.Mark); kept {
			known = blocksIn(hypervisor.Range{Length: d.Resume.Reached}, d.Bytes)
			changed = dirty & known
			if dirty, kept := dirtySince(d.Since); kept {
				known, changed = allBlocks, changed|dirty&^known
			}
		}
		return none{}, nil
	})
	return known, changed, err
}

// findDifferences returns the blocks that differ from an earlier content, if the caller has something to compare them
// with. Unlike a real copy it can't if a block has become zero, because Data can't hide a block of an older file.
func (c *conn) findDifferences(
	ctx context.Context, d hypervisor.DiskStream, full streamedCopy,
) (differing uint32, ok bool, err error) {
	if d.Compare == nil || d.Bytes < diskBlocks*hypervisor.ClusterBytes {
		return 0, false, nil
	}
	earlier := d.Compare(full.length)
	if earlier == nil {
		return 0, false, nil
	}
	if err := c.DownloadVolume(ctx, full.pool, full.name, earlier.Read, nil); err != nil {
		return 0, false, err
	}
	for i, value := range full.data {
		var was hypervisor.ClusterSum
		if _, err := earlier.Sums.ReadAt(was[:], offsetOfBlock(i, d.Bytes)/hypervisor.ClusterBytes*int64(len(was))); err != nil {
			return 0, false, err
		}
		if was != sumOfBlock(value) {
			if value == 0 {
				return 0, false, nil
			}
			differing |= 1 << i
		}
	}
	return differing, true, nil
}

// sendParts sends blocks in one file, or in several of which the first covers at least so many.
func (c *conn) sendParts(ctx context.Context, d hypervisor.DiskStream, data Data, adds bool, first int) error {
	for begin, end := 0, 0; begin < diskBlocks; begin = end {
		for left := c.world.opts.Stride; end < diskBlocks; end++ {
			if data[end] != 0 {
				if left--; left < 0 && end >= first && d.Splits && c.world.opts.Stride > 0 {
					break
				}
			}
		}
		file, err := c.changeCopy(ctx, d, func(Data) Data { return data.Only(1<<end - 1<<begin) })
		if err != nil {
			return err
		}
		part := hypervisor.Part{
			Offset: offsetOfBlock(begin, d.Bytes), End: offsetOfBlock(end, d.Bytes),
			Length: file.length, IsEmpty: file.data == Data{}, Adds: adds,
		}
		if err := d.Save(part, func(w io.Writer) error { return c.sendCopy(ctx, d, file, w) }); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) sendCopy(ctx context.Context, d hypervisor.DiskStream, file streamedCopy, w io.Writer) error {
	for i, value := range file.data {
		offset := offsetOfBlock(i, d.Bytes)
		if value != 0 && d.Summed != nil {
			d.Summed(offset/hypervisor.ClusterBytes, sumOfBlock(value))
		}
	}
	return c.DownloadVolume(ctx, file.pool, file.name, w, nil)
}
