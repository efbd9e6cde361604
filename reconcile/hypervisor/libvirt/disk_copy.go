package libvirt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// quiesceTimeout limits how long a guest agent may take to quiesce or thaw its file systems.
const quiesceTimeout = 20 * time.Second

// CopyDisk implements hypervisor.Domains with a backup job in push mode: QEMU copies the disk as it was when the job
// began, regardless of later writes. A stopped domain has no QEMU, so a paused one is started just for its disk, and
// ends with the connection. libvirt's own volume cloning is avoided because it blocks all other work in the pool.
func (h *host) CopyDisk(
	ctx context.Context, id, disk, to string, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	action := "copy disk " + disk + " of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return false, h.failChange(action, err)
	}
	state, err := h.readState(ctx, dom)
	if err != nil {
		return false, h.failRead(action, err)
	}
	decoded, err := h.readDomainXML(ctx, dom)
	if err != nil {
		return false, h.failRead(action, err)
	}
	dev := ""
	for _, d := range decoded.Disks {
		if d.Path == disk {
			dev = d.Dev
		}
	}
	if dev == "" {
		return false, h.failAs(action, hypervisor.ErrNotFound, "it has no such disk")
	}
	if !state.isActive() {
		return false, h.failChange(action, h.copyStoppedDisk(ctx, id, disk, to, progress))
	}
	quiesced = h.quiesceGuest(ctx, dom)
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return beginBackup(rpc, dom, dev, to) })
	if quiesced {
		err = errors.Join(err, h.thawGuest(ctx, dom))
	}
	if err != nil {
		return false, h.failChange(action, err)
	}
	poll := func(ctx context.Context) (bool, error) {
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (bool, error) { return pollBackup(rpc, dom, progress) })
	}
	return quiesced, h.failChange(action, awaitBackup(ctx, poll))
}

// readDomainXML reads and decodes the domain's current XML.
func (h *host) readDomainXML(ctx context.Context, dom golibvirt.Domain) (domainxml.Decoded, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil {
		return domainxml.Decoded{}, err
	}
	return domainxml.Decode(text)
}

// quiesceGuest asks the guest agent to flush and quiesce the file systems, and reports whether it did. Without an agent
// the call fails at once. An agent that doesn't answer in time may still act later, so it is sent a thaw.
func (h *host) quiesceGuest(ctx context.Context, dom golibvirt.Domain) bool {
	err := h.doWithTimeout(ctx, quiesceTimeout, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainFsfreeze(dom, nil, 0)
		return err
	})
	var lost *lostError
	if errors.As(err, &lost) {
		_ = h.thawGuest(ctx, dom) // the copy proceeds without quiescing
	}
	return err == nil
}

// thawGuest undoes quiesceGuest. It runs even if ctx has ended, because a guest must never stay quiesced.
func (h *host) thawGuest(ctx context.Context, dom golibvirt.Domain) error {
	return h.doWithTimeout(context.WithoutCancel(ctx), quiesceTimeout, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainFsthaw(dom, nil, 0)
		return err
	})
}

// copyStoppedDisk copies a disk of a stopped domain through a temporary QEMU. QEMU's lock on the file keeps the guest
// from starting meanwhile.
func (h *host) copyStoppedDisk(ctx context.Context, id, disk, to string, progress func(hypervisor.JobProgress)) error {
	info, err := h.HostInfo(ctx)
	if err != nil {
		return err
	}
	if len(info.VirtTypes) == 0 {
		return fmt.Errorf("%w: the host has no QEMU that works", hypervisor.ErrUnsupported)
	}
	text := domainxml.CopierXML(info.VirtTypes[0], copierID(id).String(), disk)
	return h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
		if err != nil {
			return err
		}
		if err = beginBackup(s.rpc, dom, domainxml.CopierDisk, to); err == nil {
			err = awaitBackup(ctx, func(context.Context) (bool, error) { return pollBackup(s.rpc, dom, progress) })
		}
		// QEMU writes the tables of a qcow2 file when it closes the file, which may be after the job has ended. It must
		// therefore be stopped gracefully, never killed.
		return errors.Join(err, s.rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyGraceful))
	})
}

// copierID returns the UUID of the temporary domain that copies a stopped domain's disk. The UUID is derived from id,
// so only one such copy can run at a time.
func copierID(id string) uuid.UUID {
	return uuid.NewSHA1(poolNamespace, []byte("copy of "+id))
}

type backupXML struct {
	XMLName xml.Name   `xml:"domainbackup"`
	Mode    string     `xml:"mode,attr"`
	Disk    backupDisk `xml:"disks>disk"`
}

type backupDisk struct {
	Name   string       `xml:"name,attr"`
	Backup string       `xml:"backup,attr"`
	Type   string       `xml:"type,attr"`
	Driver volumeFormat `xml:"driver"`
	Target backupTarget `xml:"target"`
}

type backupTarget struct {
	File string `xml:"file,attr"`
}

// beginBackup starts copying one disk into an existing qcow2 file.
func beginBackup(rpc *golibvirt.Libvirt, dom golibvirt.Domain, dev, to string) error {
	text, err := xml.Marshal(backupXML{Mode: "push", Disk: backupDisk{
		Name: dev, Backup: "yes", Type: "file", Driver: volumeFormat{"qcow2"}, Target: backupTarget{to},
	}})
	if err != nil {
		return err
	}
	return rpc.DomainBackupBegin(dom, string(text), nil, golibvirt.DomainBackupBeginReuseExternal)
}

// awaitBackup polls until a backup has ended. If ctx ends first, the backup keeps running.
func awaitBackup(ctx context.Context, ended func(context.Context) (bool, error)) error {
	ticker := time.NewTicker(progressInterval / 5)
	defer ticker.Stop()
	for {
		if done, err := ended(ctx); done || err != nil {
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
		parseJobStats(params).operation == golibvirt.DomainJobOperationStrBackup {
		return true, nil
	}
	reason := typedParams(params).text(golibvirt.DomainJobErrmsg)
	if reason == "" {
		reason = "it ended before it was whole"
	}
	return false, fmt.Errorf("%w: %s", hypervisor.ErrAborted, reason)
}

// EndCopy implements hypervisor.Domains.
func (h *host) EndCopy(ctx context.Context, id string) error {
	action := "end the copy of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	copier := golibvirt.Domain{UUID: golibvirt.UUID(copierID(id))}
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainDestroyFlags(copier, golibvirt.DomainDestroyDefault)
	})
	if err != nil && !isNotFound(err) {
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
		err = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainAbortJob(dom) })
		if err != nil && !errors.Is(sentinelFor(err, changeCall), hypervisor.ErrState) {
			return h.failChange(action, err)
		}
	}
	if err := h.thawGuest(ctx, dom); errors.As(err, new(*lostError)) {
		return h.failChange(action, err)
	}
	return nil // any other answer: there is no agent, or nothing was frozen
}
