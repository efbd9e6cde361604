package reconcile

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/housekeeping/trash"
	"github.com/novaplan/novaplan/spec"
)

// A download reads a disk that is in use through a temporary snapshot. That is in the trash, and has expired from the
// start. Only the controller keeps it there: while it is read, and for a while if that may go on.

// downloadPrefix begins the names of the temporary snapshots of downloads.
const downloadPrefix = "download-"

func isForDownload(t *state.Trash) bool {
	return t.Instance.Kind() == "snapshot" && strings.HasPrefix(t.Instance.Label(), downloadPrefix)
}

// readCopy reads a disk through a new copy, or the one that its bookmark is of.
func (c *Controller) readCopy(ctx context.Context, d disk.Readout) (err error) {
	stem := fmt.Sprintf("%s%.4x-", downloadPrefix, sha256.Sum256([]byte(string(d.Of)+" "+d.Disk)))
	isOfDisk := func(t *state.Trash) bool {
		return isForDownload(t) && t.Instance.Tenant() == d.Of.Tenant() && strings.HasPrefix(t.Instance.Label(), stem)
	}
	address := spec.NewAddress("snapshot", stem+strings.ToLower(rand.Text()[:10])).In(d.Of.Tenant())
	kept := c.findTrash(func(t *state.Trash) bool {
		return isOfDisk(t) && t.Purged == nil && c.isDownloading(t) && disk.NameOf(t.Disks[0].Path) == parseBookmark(d.Bookmark).Of
	})
	if kept != nil {
		address = kept.Instance
	}
	key := [2]string{string(d.Of), d.Disk}
	if _, isBusy := c.downloads.LoadOrStore(key, address); isBusy { // This bounds the room that a tenant can take.
		return &state.Refusal{Code: state.WrongPhase,
			Message: fmt.Sprintf("%s of %s is being downloaded already: wait for that to end", d.Disk, d.Of)}
	}
	mayGoOn, reached, begin := kept != nil, d.Reached, d.Begin
	d.Reached = func(bookmark string) error { mayGoOn = bookmark != ""; return reached(bookmark) }
	defer func() {
		if c.downloads.Delete(key); err == nil || !mayGoOn {
			c.purgeDownloads(context.WithoutCancel(ctx), isOfDisk)
		}
	}()
	c.purgeDownloads(ctx, func(t *state.Trash) bool { return isOfDisk(t) && t.Instance != address })
	if kept != nil {
		d.Begin = func(bytes int64, goesOn bool, _ time.Time) error { return begin(bytes, goesOn, kept.At) }
	} else if err := d.Take(ctx, address.Label()); err != nil {
		return err
	}
	t := c.findTrash(func(t *state.Trash) bool { return t.Instance == address })
	if t == nil {
		return fmt.Errorf("the temporary copy of %s was deleted from the trash", d.Of)
	}
	return c.readPart(ctx, d, t.Host, state.SnapshotPart{Pool: t.Pool, Disk: t.Disks[0]})
}

// findTrash returns the first entry that matches, or nil.
func (c *Controller) findTrash(matches func(*state.Trash) bool) *state.Trash {
	for _, t := range c.rec.State().Trash.All() {
		if matches(t) {
			return t
		}
	}
	return nil
}

// isDownloading reports whether an entry of the trash is a copy that a download reads, or may go on with.
func (c *Controller) isDownloading(t *state.Trash) bool {
	for _, address := range c.downloads.Range {
		if address == t.Instance {
			return true
		}
	}
	_, isSpent := c.spentCopies.Load(t.Instance)
	return isForDownload(t) && !isSpent && time.Since(t.At) < trash.KeptForDownload
}

// purgeDownloads deletes copies that no download reads. Housekeeping repeats what fails here.
func (c *Controller) purgeDownloads(ctx context.Context, isSpent func(*state.Trash) bool) {
	if c.findTrash(isSpent) == nil {
		return
	}
	c.spentCopies.Range(func(address, _ any) bool {
		if c.findTrash(func(t *state.Trash) bool { return t.Instance == address }) == nil {
			c.spentCopies.Delete(address)
		}
		return true
	})
	for _, t := range c.rec.State().Trash.All() {
		if isSpent(t) {
			c.spentCopies.Store(t.Instance, true)
		}
	}
	_, err := c.observeFor(ctx, forFollowUp, nil)
	if err == nil {
		err = c.trash.PurgeDueAmong(ctx, isSpent)
	}
	if err != nil {
		c.log.Warn("the temporary copy of a download is still in the trash", "error", err)
	}
}
