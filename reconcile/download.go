package reconcile

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// downloadPrefix begins the names of the temporary snapshots of downloads.
const downloadPrefix = "download-"

// ReadDisk carries out a download. It only ever reads files that nothing writes to, so no guest waits for the receiver.
func (c *Controller) ReadDisk(ctx context.Context, d disk.Readout) error {
	switch {
	case d.Backup != nil:
		return c.readBackup(ctx, d)
	case !d.NeedsCopy():
		part, err := d.Snapshot.Part(d.Disk)
		if err != nil {
			return err
		}
		return c.readPart(ctx, d, d.Snapshot.Host, part)
	}
	return c.readCopy(ctx, d)
}

// readCopy reads a disk through a temporary snapshot. That is in the trash and has expired from the start, and only
// c.downloads keeps it there. If this controller dies, the next one deletes it like any other trash.
func (c *Controller) readCopy(ctx context.Context, d disk.Readout) error {
	name := downloadPrefix + strings.ToLower(rand.Text()[:12])
	address, key := spec.NewAddress("snapshot", name).In(d.Of.Tenant()), [2]string{string(d.Of), d.Disk}
	if _, isBusy := c.downloads.LoadOrStore(key, address); isBusy { // This bounds the room that a tenant can take.
		return &state.Refusal{Code: state.WrongPhase,
			Message: fmt.Sprintf("%s of %s is being downloaded already: wait for that to end", d.Disk, d.Of)}
	}
	defer func() {
		c.downloads.Delete(key)
		c.purgeDownloads(context.WithoutCancel(ctx))
	}()
	c.purgeDownloads(ctx) // What an earlier controller has left may take the room.
	if err := d.Take(ctx, name); err != nil {
		return err
	}
	for _, t := range c.rec.State().Trash.All() {
		if t.Instance == address {
			return c.readPart(ctx, d, t.Host, state.SnapshotPart{Pool: t.Pool, Disk: t.Disks[0]})
		}
	}
	return fmt.Errorf("the temporary copy of %s was deleted from the trash", d.Of)
}

// isDownloading reports whether an entry of the trash is the copy that a download reads.
func (c *Controller) isDownloading(t *state.Trash) bool {
	for _, address := range c.downloads.Range {
		if address == t.Instance {
			return true
		}
	}
	return false
}

// purgeDownloads deletes the copies that no download reads. Housekeeping repeats what fails here.
func (c *Controller) purgeDownloads(ctx context.Context) {
	isLeft := func(t *state.Trash) bool {
		return t.Instance.Kind() == "snapshot" && strings.HasPrefix(t.Instance.Label(), downloadPrefix) &&
			!c.isDownloading(t)
	}
	for _, t := range c.rec.State().Trash.All() {
		if !isLeft(t) {
			continue
		}
		_, err := c.observeFor(ctx, forFollowUp, nil)
		if err == nil {
			err = c.trash.PurgeDueAmong(ctx, isLeft)
		}
		if err != nil {
			c.log.Warn("the temporary copy of a download is still in the trash", "error", err)
		}
		return
	}
}

func (c *Controller) readPart(ctx context.Context, d disk.Readout, host spec.Address, p state.SnapshotPart) error {
	h, at, v, err := c.findVolume(ctx, host, p.Pool, p.Disk.Path)
	if err != nil {
		return fmt.Errorf("the file of %s: %w", d.Of, err)
	}
	f := transfer.StoredFile{Bytes: p.Disk.Bytes, FileBytes: p.Disk.Bytes, Read: transfer.AsStored(h, at, "")}
	if p.Pool.Traits().Files { // The digest of any other volume only names it.
		f.FileBytes, f.Read = v.FileBytes, transfer.AsStored(h, at, p.Of.Digest)
	}
	return c.sendFiles(ctx, d, p.Disk.Format, []transfer.StoredFile{f})
}

// sendFiles passes on the data of a raw file, or of qcow2 files that lie over each other.
func (c *Controller) sendFiles(ctx context.Context, d disk.Readout, format string, files []transfer.StoredFile) error {
	read := &readCounter{progress: d.Progress}
	var copies []hypervisor.StoredCopy
	for _, f := range files {
		read.total += f.FileBytes
		copies = append(copies, func(ctx context.Context, use func(io.Reader) error) error {
			return f.Read(ctx, func(r io.Reader) error { return use(io.TeeReader(r, read)) })
		})
	}
	size := files[0].Bytes
	if err := d.Begin(size); err != nil {
		return err
	}
	if format == "raw" {
		return copies[0](ctx, func(r io.Reader) error { return sendRaw(r, size, d.Write) })
	}
	merger, ok := c.driver.(hypervisor.Merger)
	if !ok {
		return fmt.Errorf("%w: the driver reads no qcow2 files", hypervisor.ErrUnsupported)
	}
	return merger.MergeCopies(ctx, size, copies, d.Write)
}

// sendRaw passes on those clusters of a raw disk that aren't all zeros.
func sendRaw(r io.Reader, size int64, write func([]byte, int64) error) error {
	buffer, zeros := make([]byte, hypervisor.ClusterBytes), make([]byte, hypervisor.ClusterBytes)
	for at := int64(0); at < size; at += hypervisor.ClusterBytes {
		p := buffer[:min(hypervisor.ClusterBytes, size-at)]
		_, err := io.ReadFull(r, p)
		if err == nil && !bytes.Equal(p, zeros[:len(p)]) {
			err = write(p, at)
		}
		if err != nil {
			return fmt.Errorf("at byte %d of %d: %w", at, size, err)
		}
	}
	return nil
}

// readCounter reports how many bytes were written to it.
type readCounter struct {
	done, total int64
	progress    func(done, total int64)
}

func (c *readCounter) Write(p []byte) (int, error) {
	c.done += int64(len(p))
	c.progress(c.done, max(c.done, c.total)) // A file may have to be read twice.
	return len(p), nil
}
