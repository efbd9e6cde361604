package reconcile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// openBackups keeps the disks of backups open whose ranges were read last, with their tables. The zero value has none.
type openBackups struct {
	mu    sync.Mutex
	disks map[[2]string]*openBackup // by the ID and the name
}

// openBackup is a disk of a backup. Each takes up to about 64 MiB of memory.
type openBackup struct {
	turn  chan struct{}
	end   func()      // ends the calls of disk
	disk  io.ReaderAt // nil until it is opened
	bytes int64
	used  time.Time // openBackups.mu guards it
}

const (
	mostOpenBackups = 8
	openBackupIdle  = 10 * time.Minute
)

// take returns the entry of a disk, and forgets those that are idle or too many.
func (o *openBackups) take(key [2]string) *openBackup {
	o.mu.Lock()
	defer o.mu.Unlock()
	oldest := key
	for other, b := range o.disks {
		if time.Since(b.used) > openBackupIdle {
			delete(o.disks, other)
		} else if oldest == key || b.used.Before(o.disks[oldest].used) {
			oldest = other
		}
	}
	if o.disks[key] == nil {
		if len(o.disks) >= mostOpenBackups {
			delete(o.disks, oldest)
		} else if o.disks == nil {
			o.disks = map[[2]string]*openBackup{}
		}
		o.disks[key] = &openBackup{turn: make(chan struct{}, 1)}
	}
	o.disks[key].used = time.Now()
	return o.disks[key]
}

// readRange passes on a range of a disk of a backup.
func (c *Controller) readRange(ctx context.Context, d disk.Readout) error {
	data, bytes, err := c.fetchRange(ctx, d)
	if errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%w: %w", disk.ErrNoRanges, err)
	}
	if err == nil {
		err = d.Begin(bytes, false, time.Time{})
	}
	if err != nil || len(data) == 0 {
		return err
	}
	return d.Write(data, d.Offset)
}

// fetchRange returns the data of a range, and the size of the disk.
func (c *Controller) fetchRange(ctx context.Context, d disk.Readout) (data []byte, bytes int64, err error) {
	if d.Backup == nil {
		return nil, 0, &state.Refusal{Code: state.Invalid, Message: "only a backup can be read in ranges"}
	}
	b := c.openBackups.take([2]string{d.Backup.ID, d.Disk})
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	var calls context.Context
	if b.disk == nil {
		calls, b.end = context.WithCancel(context.Background())
	}
	stop := context.AfterFunc(ctx, b.end)
	defer func() {
		if !stop() || err != nil { // Its store may have to be reached in another way.
			b.end()
			b.disk = nil
		}
	}()
	if b.disk == nil {
		b.disk, b.bytes, err = c.openRanges(calls, d)
		if err != nil {
			return nil, 0, err
		}
	}
	data = make([]byte, max(0, min(d.Length, b.bytes-d.Offset)))
	_, err = b.disk.ReadAt(data, d.Offset)
	return data, b.bytes, err
}

func (c *Controller) openRanges(ctx context.Context, d disk.Readout) (io.ReaderAt, int64, error) {
	reader, err := c.qcow2Reader()
	if err != nil {
		return nil, 0, err
	}
	files, err := c.openBackup(ctx, d)
	if err != nil {
		return nil, 0, err
	}
	copies, err := transfer.OpenCopies(ctx, files)
	if err != nil {
		return nil, 0, err
	}
	return reader.OpenCopies(files[0].Bytes, copies), files[0].Bytes, nil
}
