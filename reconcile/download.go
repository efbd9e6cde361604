package reconcile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// bookmark is the text of a disk.Readout.Bookmark.
type bookmark struct {
	Of string `json:"of"` // tells the files that are read from any others
	transfer.Bookmark
}

// parseBookmark returns the zero value for a text that is none.
func parseBookmark(text string) (b bookmark) {
	if json.Unmarshal([]byte(text), &b) != nil || b.At.Copy < 0 || b.At.Runs < 0 || b.Cursor.Offset < 0 {
		return bookmark{}
	}
	return b
}

// ReadDisk carries out a download. It only ever reads files that nothing writes to, so no guest waits for the receiver.
func (c *Controller) ReadDisk(ctx context.Context, d disk.Readout) error {
	switch {
	case d.Length > 0:
		return c.readRange(ctx, d)
	case d.Backup != nil:
		files, err := c.openBackup(ctx, d)
		if err != nil {
			return err
		}
		return c.sendFiles(ctx, d, d.Backup.ID+" "+d.Disk, disk.CopyFormat, files)
	case !d.NeedsCopy():
		part, err := d.Snapshot.Part(d.Disk)
		if err != nil {
			return err
		}
		return c.readPart(ctx, d, d.Snapshot.Host, part)
	}
	return c.readCopy(ctx, d)
}

func (c *Controller) readPart(ctx context.Context, d disk.Readout, host spec.Address, p state.SnapshotPart) error {
	h, at, v, err := c.findVolume(ctx, host, p.Pool, p.Disk.Path)
	if err != nil {
		return fmt.Errorf("the file of %s: %w", d.Of, err)
	}
	f := transfer.AsStored(h, at, p.Disk.Bytes, "")
	if p.Pool.Traits().Files { // The digest of any other volume only names it.
		f = transfer.AsStored(h, at, v.FileBytes, p.Of.Digest)
	}
	f.Bytes = p.Disk.Bytes
	return c.sendFiles(ctx, d, at.Name, p.Disk.Format, []transfer.StoredFile{f})
}

// sendFiles passes on the data of a raw file, or of qcow2 files that lie over each other. No other files have their name.
func (c *Controller) sendFiles(ctx context.Context, d disk.Readout, name, format string, files []transfer.StoredFile) error {
	m := &transfer.Merge{Files: files, Progress: d.Progress, Reached: func(b transfer.Bookmark) error {
		text, _ := json.Marshal(bookmark{name, b}) // It always encodes.
		return d.Reached(string(text))
	}}
	from, size := parseBookmark(d.Bookmark), files[0].Bytes
	if from.Of == name {
		m.From = from.Bookmark
	}
	if err := d.Begin(size, from.Of == name, time.Time{}); err != nil {
		return err
	}
	err := c.sendMerged(ctx, m, format, d.Write)
	if errors.Is(err, backup.ErrDamaged) || errors.Is(err, transfer.ErrChanged) {
		_ = d.Reached("") // The damage is what the receiver has to hear of.
	}
	return err
}

func (c *Controller) sendMerged(ctx context.Context, m *transfer.Merge, format string, write func([]byte, int64) error) error {
	size := m.Files[0].Bytes
	copies, marks := m.Copies()
	marks.Stride /= 2 // What is on its way to the receiver is lost too.
	if format == "raw" {
		return copies[0](ctx, func(r io.Reader) error { return sendRaw(r, size, marks, write) })
	}
	merger, err := c.qcow2Reader()
	if err != nil {
		return err
	}
	return merger.MergeCopies(ctx, size, copies, marks, write)
}

func (c *Controller) qcow2Reader() (hypervisor.Merger, error) {
	merger, ok := c.driver.(hypervisor.Merger)
	if !ok {
		return nil, fmt.Errorf("%w: the driver reads no qcow2 files", hypervisor.ErrUnsupported)
	}
	return merger, nil
}

// sendRaw passes on those clusters of a raw disk that aren't all zeros. Its bookmarks count clusters.
func sendRaw(r io.Reader, size int64, marks hypervisor.Bookmarks, write func([]byte, int64) error) (err error) {
	const cluster = hypervisor.ClusterBytes
	buffer, zeros, noted := make([]byte, cluster), make([]byte, cluster), min(marks.From.Runs, size/cluster)*cluster
	if skipper, ok := r.(hypervisor.Skipper); ok {
		err = skipper.SkipTo(noted)
	} else {
		_, err = io.CopyN(io.Discard, r, noted)
	}
	for at := noted; at < size && err == nil; at += cluster {
		p := buffer[:min(cluster, size-at)]
		if _, err := io.ReadFull(r, p); err != nil {
			return fmt.Errorf("at byte %d of %d: %w", at, size, err)
		}
		if at-noted >= marks.Stride {
			noted, err = at, marks.Reached(hypervisor.Bookmark{Runs: at / cluster})
		}
		if err == nil && !bytes.Equal(p, zeros[:len(p)]) {
			err = write(p, at)
		}
	}
	return err
}
