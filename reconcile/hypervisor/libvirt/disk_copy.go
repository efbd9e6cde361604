package libvirt

import (
	"context"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// CopyDisk implements hypervisor.Domains with a backup job: QEMU copies the disk as it was when the job began,
// regardless of later writes. A stopped domain has no QEMU, so a paused one is started just for its disk, and ends with
// the connection. libvirt's own volume cloning is avoided because it blocks all other work in the pool.
func (h *host) CopyDisk(
	ctx context.Context, id, disk, to string, bytesPerSecond int64, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	ctx = h.apartIfOnCeph(ctx, id, disk, to)
	err = h.withOpenDisks(ctx, "copy disk "+disk+" of", id, []string{disk},
		func(dom golibvirt.Domain, open []openDisk) (err error) {
			quiesced, err = h.copyActiveDisk(ctx, dom, open[0], to, bytesPerSecond, progress)
			return err
		})
	return quiesced, err
}

func (h *host) copyActiveDisk(
	ctx context.Context, dom golibvirt.Domain, disk openDisk, to string, bytesPerSecond int64,
	progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	if traits := hypervisor.TypeOf(to).Traits(); !traits.Files { // A backup job can't write there.
		return h.mirrorDisk(ctx, dom, disk.dev, hypervisor.Content{Path: to, Format: traits.Format}, progress)
	}
	push, err := h.preparePush(ctx, dom, []backupCopy{{openDisk: disk, to: to, speed: bytesPerSecond}})
	if err != nil {
		return false, err
	}
	begin := func(rpc *golibvirt.Libvirt) error { return push.begin(rpc, "") }
	quiesced, err = h.whileQuiesced(ctx, dom, func() error { return h.do(ctx, begin) })
	if reply.HasCode(err, golibvirt.ErrOperationUnsupported) {
		return h.mirrorDisk(ctx, dom, disk.dev, hypervisor.Content{Path: to, Format: "qcow2"}, progress)
	}
	if err != nil {
		return false, err
	}
	return quiesced, push.await(ctx, []hypervisor.DiskCopy{{To: to, BytesPerSecond: bytesPerSecond}}, progress)
}

// withCopier calls fn with a temporary, paused domain that has these disks. QEMU's locks on the files keep their guest
// from starting meanwhile.
func (h *host) withCopier(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource, fn func(golibvirt.Domain) error,
) error {
	return h.onCopier(ctx, id, disks, func(_ *golibvirt.Libvirt, dom golibvirt.Domain) error { return fn(dom) })
}

// onCopier is withCopier for calls on the copier's own connection, which can't reach a later copier with its UUID.
func (h *host) onCopier(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource, fn func(*golibvirt.Libvirt, golibvirt.Domain) error,
) error {
	shared, text, err := h.prepareCopier(ctx, id, disks)
	if err != nil {
		return err
	}
	return h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
		go s.endWith(shared)
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
		if err != nil {
			return err
		}
		return errors.Join(fn(s.rpc, dom), stopCopier(ctx, s.rpc, dom))
	})
}

// prepareCopier returns the shared session and the XML of a copier, unless its start would hang.
func (h *host) prepareCopier(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource,
) (shared *session, text string, err error) {
	if err := refuseFilesIn(h.hangs.hungFolders(), pathsOf(disks), "a file to copy is"); err != nil {
		return nil, "", err
	}
	if shared, err = h.supervisor.session(ctx); err != nil {
		return nil, "", err
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute))
	if err != nil {
		return nil, "", err
	}
	if len(info.VirtTypes) == 0 {
		return nil, "", fmt.Errorf("%w: the host has no QEMU that works", hypervisor.ErrUnsupported)
	}
	text, err = h.withLogins(ctx, domainxml.CopierXML(info.VirtTypes[0], info.Arch, id.String(), disks))
	return shared, text, err
}

// copierID returns the UUID of the temporary domain that copies a stopped domain's disk. The UUID is derived from id,
// so only one such copy can run at a time.
func copierID(id string) uuid.UUID {
	return uuid.NewSHA1(poolNamespace, []byte("copy of "+id))
}

var errCopyEnded = fmt.Errorf("%w: it ended before it was whole", hypervisor.ErrAborted)

// awaitCopy polls until a copy is complete. If ctx ends first, the copy keeps running.
func (h *host) awaitCopy(ctx context.Context, poll func(*golibvirt.Libvirt) (bool, error)) error {
	ticker := time.NewTicker(progressInterval / 5)
	defer ticker.Stop()
	for {
		if done, err := queryPatiently(ctx, h, poll); done || err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return &lostError{ctx.Err()}
		}
	}
}

// pollBackup reports whether a domain's backup has ended, and why it failed if it did.
func pollBackup(rpc *golibvirt.Libvirt, dom golibvirt.Domain, progress func(hypervisor.JobProgress)) (bool, error) {
	running, err := readJobStats(rpc, dom)
	if err != nil {
		return false, err
	}
	if running.operation == golibvirt.DomainJobOperationStrBackup {
		if progress != nil {
			progress(running.progress)
		}
		return false, nil
	}
	kind, params, err := rpc.DomainGetJobStats(dom, golibvirt.DomainJobStatsCompleted)
	if err != nil {
		return false, err
	}
	if golibvirt.DomainJobType(kind) == golibvirt.DomainJobCompleted &&
		parseJob(params).operation == golibvirt.DomainJobOperationStrBackup {
		return true, nil
	}
	reason := typedParams(params).text(golibvirt.DomainJobErrmsg)
	if reason == "" {
		return false, errCopyEnded
	}
	return false, copyFailure(reason)
}

// copyFailure returns the error of a job that has failed.
func copyFailure(reason string) error {
	failure := reply.Error{Code: golibvirt.ErrOperationFailed, Message: reason} // The reason is QEMU's.
	if errors.Is(failure.Sentinel(), hypervisor.ErrNoSpace) {
		return fmt.Errorf("%w: %s", hypervisor.ErrNoSpace, reason)
	}
	return fmt.Errorf("%w: %s", hypervisor.ErrAborted, reason)
}

// closeTimeout is how long EndCopy waits for the files of an aborted job. With mirrorEndTimeout, it is less than a
// caller allows a call.
const closeTimeout = 10 * time.Second

// EndCopy implements hypervisor.Domains.
func (h *host) EndCopy(ctx context.Context, id string) error {
	action := "end the copy of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	if err := h.thawIfFrozen(ctx, dom); err != nil { // The guest can't wait for the rest.
		return h.failChange(action, err)
	}
	if err := h.endCopier(ctx, copierID(id)); err != nil {
		return h.failChange(action, err)
	}
	// A lasting copier whose storage hangs ends later, and has none of the guest's disks to write to.
	if err := h.endIfLasting(ctx, lastingID(copierID(id))); err != nil && !hypervisor.IsPoolSilent(err) {
		return h.failChange(action, err)
	}
	if pool, known := h.knownPool(stagingDir); known {
		defer staging{h, copierID(id), pool}.sweep(ctx) // A pool that hangs must not keep the guest's job alive.
	}
	ctx = h.apartIfOnCeph(ctx, id)
	if err := h.onBitmaps(ctx, dom, bitmaps.forget); errors.As(err, new(*lostError)) {
		return h.failChange(action, err)
	}
	running, err := h.readJob(ctx, dom)
	if err != nil {
		if isNotFound(err) || errors.Is(sentinelFor(err, readCall), hypervisor.ErrState) {
			return nil
		}
		return h.failRead(action, err)
	}
	if running.operation == golibvirt.DomainJobOperationStrBackup {
		err = errors.Join(h.endOwnJobs(ctx, dom),
			h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainAbortJob(dom) }))
		if err != nil && !errors.Is(sentinelFor(err, changeCall), hypervisor.ErrState) {
			return h.failChange(action, err)
		}
		// QEMU writes a target's tables as it closes the file. A deletion at that moment would take the file for one in
		// use, and put it into the trash. Nothing worse follows if this wait fails.
		closing, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		_ = h.awaitCopy(closing, func(rpc *golibvirt.Libvirt) (bool, error) { return pollAborted(rpc, dom) })
	}
	return h.failChange(action, h.endMirrors(ctx, dom))
}

// endCopier ends a temporary domain, if it exists.
func (h *host) endCopier(ctx context.Context, id uuid.UUID) error {
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainDestroyFlags(golibvirt.Domain{UUID: golibvirt.UUID(id)}, golibvirt.DomainDestroyDefault)
	})
	if isNotFound(err) || reply.HasCode(err, golibvirt.ErrOperationInvalid) { // It was ending already.
		return nil
	}
	return err
}
