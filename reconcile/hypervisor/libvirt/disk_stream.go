package libvirt

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/diskstream"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// StreamDisks implements hypervisor.Backups with a backup job in pull mode: QEMU serves the disks as they were when the
// job began, and the controller reads them through a tunnel.
func (h *host) StreamDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskStream, mark string,
) (hypervisor.Copied, error) {
	s := &streaming{h: h, id: of.UUID, mark: mark, disks: disks}
	var paths []string
	for _, d := range disks {
		paths, s.layouts = append(paths, d.Path), append(s.layouts, diskstream.NewLayout(d.Bytes))
	}
	s.adds = make([]bool, len(disks))
	ctx = h.apartIfOnCeph(ctx, of.UUID, paths...)
	fromSnapshots := len(disks) > 0 && disks[0].Snapshot != ""
	err := h.withDisksOf(ctx, "back up", of, paths, func(dom golibvirt.Domain, open []openDisk) error {
		for i := range open {
			s.copies = append(s.copies, newBackupCopy(open[i], disks[i].DiskCopy))
		}
		if err := h.onBitmaps(ctx, dom, s.vet); err != nil {
			return err
		}
		if fromSnapshots {
			return s.takeSnapshots(ctx, dom)
		}
		return s.sendFromDomain(ctx, dom)
	})
	for n := 0; fromSnapshots && n < len(disks) && err == nil; n++ {
		err = h.failChange("read "+disks[n].Snapshot, s.sendSnapshot(ctx, n))
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	if err != nil {
		return hypervisor.Copied{}, cmp.Or(s.saveErr, err)
	}
	return hypervisor.Copied{Quiesced: s.quiesced, Incremental: s.adds}, nil
}

// streaming is one call of StreamDisks. Its slices have an element for each disk.
type streaming struct {
	h        *host
	id, mark string
	disks    []hypervisor.DiskStream
	copies   []backupCopy
	layouts  []*diskstream.Layout
	adds     []bool
	quiesced bool

	// sending is held while the caller's functions may run, because the work on a copier outlasts a cancelled call.
	sending sync.Mutex
	saveErr error // a failure of the caller's own
}

// vet clears the marks of the copies that can't be used.
func (s *streaming) vet(d bitmaps) error {
	if slices.ContainsFunc(s.disks, func(d hypervisor.DiskStream) bool { return d.Resume != nil }) {
		resumed := slices.Clone(s.copies)
		for n, disk := range s.disks {
			resumed[n].since = cmp.Or(disk.Resume, &hypervisor.Resumption{}).Mark
		}
		if err := d.vet(resumed); err != nil {
			return err
		}
		for n, disk := range s.disks {
			s.copies[n].resumed = resumed[n].since
			if disk.Resume != nil && resumed[n].since == "" {
				s.copies[n].since = ""
			}
		}
	}
	return d.vet(s.copies)
}

// sendFromDomain sends all disks from the QEMU that has them open.
func (s *streaming) sendFromDomain(ctx context.Context, dom golibvirt.Domain) error {
	begin := func(server string) (err error) {
		s.quiesced, err = s.h.atInstant(ctx, dom, hypervisor.CopiesOf(s.disks), func() error {
			return s.h.do(ctx, func(rpc *golibvirt.Libvirt) error { // A frozen guest must not wait for a flush.
				return bitmaps{rpc, dom}.beginPull(s.copies, s.mark, server)
			})
		})
		return errors.Join(err, s.h.onBitmaps(ctx, dom, bitmaps.forget))
	}
	return s.pull(ctx, dom, s.copies, withAllocation, begin, func(n int, export *nbd.Client) error {
		if err := s.readChanges(n, export); err != nil {
			return err
		}
		return s.send(ctx, n, export, s.checking(ctx, dom, s.copies))
	})
}

// takeSnapshots takes the instant snapshots, and learns what has changed in them. The guest's QEMU has a job only for
// as long as it takes to read its bitmaps.
func (s *streaming) takeSnapshots(ctx context.Context, dom golibvirt.Domain) error {
	names := map[string]string{}
	for n, c := range s.copies {
		if !c.ReadOnly { // QEMU refuses those, and they don't change.
			names[c.dev] = hypervisor.DiskCopy{Path: c.Path, To: s.disks[n].Snapshot}.InstantName()
		}
	}
	err := s.h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.markInMemory(s.copies, s.mark) })
	if err == nil {
		s.quiesced, err = s.h.whileQuiesced(ctx, dom, func() error {
			return s.h.callAtOneInstant(ctx, dom, takingSnapshots(dom, names))
		})
	}
	if err != nil || !slices.ContainsFunc(s.copies, func(c backupCopy) bool { return c.since+c.resumed != "" }) {
		return err
	}
	// QEMU answers for all contexts at once, and its guest's I/O waits while it asks Ceph for the allocation.
	return s.pullUnmarked(ctx, dom, s.copies, nil, s.readChanges)
}

// sendSnapshot sends the snapshot of the n-th disk from a copier.
func (s *streaming) sendSnapshot(ctx context.Context, n int) error {
	source := domainxml.CopierSource{Path: s.disks[n].Snapshot, Format: "raw", ReadOnly: true}
	if s.copies[n].ReadOnly {
		source.Path = s.disks[n].Path
	}
	bytes := s.disks[n].Bytes
	return s.h.withStaging(ctx, copierID(s.id), func(files staging) error {
		// The disk's To won't do, because it may have got blocks that are newer than the snapshot.
		return files.withFile(ctx, "qcow2", bytes, func(to domainxml.CopierSource, _ golibvirt.StorageVol) error {
			copies := []backupCopy{{openDisk: openDisk{dev: domainxml.CopierDisk(0)}, to: to.Path}}
			return s.h.withCopier(ctx, files.id, []domainxml.CopierSource{source}, func(dom golibvirt.Domain) error {
				return s.pullUnmarked(ctx, dom, copies, withAllocation, func(_ int, export *nbd.Client) error {
					return s.send(ctx, n, export, s.checking(ctx, dom, copies))
				})
			})
		})
	})
}

// withAllocation are the contexts of an export whose data is read.
var withAllocation = []string{nbd.Allocation}

func exportedBitmap(c backupCopy) string { return "backup-" + c.dev }

func (s *streaming) readChanges(n int, export *nbd.Client) error {
	if s.copies[n].since == "" {
		return nil
	}
	return s.layouts[n].LimitToChanges(export, exportedBitmap(s.copies[n]), s.disks[n].Bytes)
}

// readResumed limits the range that earlier calls have reached to its changes since then. libvirt exports only one
// bitmap of a disk. This one is read after the job's instant, so it can only name too many blocks.
func (s *streaming) readResumed(ctx context.Context, dom golibvirt.Domain, socket string, n int) error {
	c := s.copies[n]
	name := "resumed-" + c.dev
	if err := s.h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.exportMark(c, c.resumed, name, name) }); err != nil {
		return err
	}
	return s.h.withExport(ctx, s.id, socket, name, []string{nbd.Bitmap(name)}, func(export *nbd.Client) error {
		return s.layouts[n].LimitToChanges(export, name, s.disks[n].Resume.Reached)
	})
}

// send passes the files of the n-th disk to the caller. isIntact fails unless the export still shows its instant.
func (s *streaming) send(ctx context.Context, n int, export *nbd.Client, isIntact func() error) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	d := s.disks[n]
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if export.Size() != d.Bytes {
		return fmt.Errorf("%w: %s has %d bytes, not %d", hypervisor.ErrAborted, d.Path, export.Size(), d.Bytes)
	}
	if s.copies[n].Format == "qcow2" { // Its tables tell the zeros.
		d.Room = 0
	}
	var hostErr error
	d.Save = func(part hypervisor.Part, write func(io.Writer) error) error {
		if d.Splits && part.IsEmpty { // The caller relies on that without a call of write.
			if hostErr = isIntact(); hostErr != nil {
				return hostErr
			}
		}
		return s.disks[n].Save(part, func(w io.Writer) error {
			err := write(w)
			if err == nil && d.Splits {
				err = isIntact()
			} else if !errors.Is(err, nbd.ErrFailed) {
				return err
			}
			hostErr = err
			return err
		})
	}
	var err error
	s.adds[n], err = s.layouts[n].Send(export, d, hypervisor.Stride)
	if hostErr != nil || errors.Is(err, nbd.ErrFailed) || errors.Is(err, nbd.ErrNoSpace) {
		return cmp.Or(hostErr, err)
	}
	s.saveErr = err
	return err
}

// checking returns a function that fails unless a domain's QEMU still preserves the instant of each copy.
func (s *streaming) checking(ctx context.Context, dom golibvirt.Domain, copies []backupCopy) func() error {
	return func() error { return s.h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.checkPulling(copies) }) }
}

// pullUnmarked is pull for a job that sets no mark.
func (s *streaming) pullUnmarked(
	ctx context.Context, dom golibvirt.Domain, copies []backupCopy, contexts []string,
	read func(int, *nbd.Client) error,
) error {
	return s.pull(ctx, dom, copies, contexts, func(server string) error {
		return s.h.onBitmaps(ctx, dom, func(d bitmaps) error {
			job := encodePull(copies, server)
			return d.rpc.DomainBackupBegin(dom, job, nil, golibvirt.DomainBackupBeginReuseExternal)
		})
	}, read)
}

// pull has begin start a job with an NBD server, calls read for the export of each copy, and ends the job. An
// export has the contexts and that of its bitmap.
func (s *streaming) pull(
	ctx context.Context, dom golibvirt.Domain, copies []backupCopy, contexts []string, begin func(server string) error,
	read func(int, *nbd.Client) error,
) error {
	// If the name could be guessed, a QEMU that was broken into could link its socket to that of another guest.
	socket, err := s.h.privateSocket(ctx, dom, rand.Text()[:16]+".sock")
	if err != nil {
		return err
	}
	err = begin(serverXML(socket))
	if reply.HasCode(err, golibvirt.ErrOperationUnsupported) {
		return fmt.Errorf("%w: %s: %s", hypervisor.ErrUnsupported, backupVersions, err)
	}
	if err == nil {
		err = s.h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.exportChanges(copies) })
	}
	for n := 0; n < len(copies) && err == nil; n++ {
		if copies[n].resumed != "" {
			err = s.readResumed(ctx, dom, socket, n)
		}
	}
	for n := 0; n < len(copies) && err == nil; n++ {
		all := append(slices.Clip(contexts), nbd.Bitmap(exportedBitmap(copies[n])))
		err = s.h.withExport(ctx, s.id, socket, copies[n].dev, all, func(c *nbd.Client) error { return read(n, c) })
	}
	if err == nil {
		err = s.checking(ctx, dom, copies)()
	}
	if err != nil { // The job never ends by itself, and EndCopy may be long in coming if the controller is stopping.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), s.h.opts.stretch(cleanupTimeout))
		defer cancel()
	}
	return cmp.Or(err, s.h.endPull(ctx, dom, copies[0]))
}

// checkPulling fails unless QEMU still preserves the instant of each copy. If somebody aborts the job, the exports show
// the guest's newer writes for a moment before libvirt closes them.
func (d bitmaps) checkPulling(copies []backupCopy) error {
	var jobs []struct{ ID, Status string }
	if err := monitor(d).execute("query-jobs", arguments{}, &jobs); err != nil {
		return err
	}
	alive := 0
	for _, j := range jobs {
		if strings.HasPrefix(j.ID, "backup-") && (j.Status == "running" || j.Status == "paused") {
			alive++
		}
	}
	if alive < len(copies) {
		return errCopyEnded
	}
	_, err := d.targetNode(copies[0]) // It may be a later job.
	return err
}

// endPull ends the job that has a copy, and no other, and waits until it is gone.
func (h *host) endPull(ctx context.Context, dom golibvirt.Domain, c backupCopy) error {
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		_, err := bitmaps{rpc, dom}.targetNode(c)
		if errors.Is(err, hypervisor.ErrAborted) ||
			reply.HasCode(err, golibvirt.ErrNoDomainBackup, golibvirt.ErrOperationInvalid, golibvirt.ErrNoDomain) {
			return true, nil
		}
		if err == nil {
			err = rpc.DomainAbortJob(dom)
		}
		if reply.HasCode(err, golibvirt.ErrOperationInvalid) { // It has just ended.
			return true, nil
		}
		return false, err
	})
}
