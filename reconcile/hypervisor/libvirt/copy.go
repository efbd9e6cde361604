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

// freezeLimit bounds how long a guest's agent may take to hold its file systems still.
const freezeLimit = 20 * time.Second

// CopyDisk implements hypervisor.Domains, by a backup job in push mode: QEMU copies what the disk held when the job
// began, whatever the guest writes meanwhile. A domain that is off has no QEMU, so one is started for its disk alone,
// which never runs and ends with our connection. libvirt's own way to clone a volume would hold up all else in the
// pool.
func (h *host) CopyDisk(
	ctx context.Context, id, disk, to string, progress func(hypervisor.Job),
) (still bool, err error) {
	what := "copy disk " + disk + " of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return false, h.fail(what, err, true)
	}
	state, err := h.state(ctx, dom)
	if err != nil {
		return false, h.fail(what, err, false)
	}
	decoded, err := h.decoded(ctx, dom)
	if err != nil {
		return false, h.fail(what, err, false)
	}
	dev := ""
	for _, d := range decoded.Disks {
		if d.Path == disk {
			dev = d.Dev
		}
	}
	if dev == "" {
		return false, h.failAs(what, hypervisor.ErrNotFound, "it has no such disk")
	}
	if !state.active() {
		return false, h.fail(what, h.copyOfStopped(ctx, id, disk, to, progress), true)
	}
	still = h.holdStill(ctx, dom)
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return beginBackup(rpc, dom, dev, to) })
	if still {
		err = errors.Join(err, h.letGo(ctx, dom))
	}
	if err != nil {
		return false, h.fail(what, err, true)
	}
	look := func(ctx context.Context) (bool, error) {
		return ask(ctx, h, func(rpc *golibvirt.Libvirt) (bool, error) { return backupEnded(rpc, dom, progress) })
	}
	return still, h.fail(what, awaitBackup(ctx, look), true)
}

// decoded reads the definition that counts now.
func (h *host) decoded(ctx context.Context, dom golibvirt.Domain) (domainxml.Decoded, error) {
	text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil {
		return domainxml.Decoded{}, err
	}
	return domainxml.Decode(text)
}

// holdStill has the guest's agent write out and freeze its file systems. Without an agent there is nothing to wait for;
// one that doesn't answer in time may yet do it, so it is told to let go.
func (h *host) holdStill(ctx context.Context, dom golibvirt.Domain) bool {
	err := h.doFor(ctx, freezeLimit, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainFsfreeze(dom, nil, 0)
		return err
	})
	var lost *lostError
	if errors.As(err, &lost) {
		_ = h.letGo(ctx, dom) // the copy is made without it
	}
	return err == nil
}

// letGo ends what holdStill began, also when ctx has ended: a guest must not stay frozen.
func (h *host) letGo(ctx context.Context, dom golibvirt.Domain) error {
	return h.doFor(context.WithoutCancel(ctx), freezeLimit, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainFsthaw(dom, nil, 0)
		return err
	})
}

// copyOfStopped copies a disk that nobody writes, through a QEMU of its own. QEMU's lock on the file keeps the guest
// from starting meanwhile.
func (h *host) copyOfStopped(ctx context.Context, id, disk, to string, progress func(hypervisor.Job)) error {
	info, err := h.HostInfo(ctx)
	if err != nil {
		return err
	}
	if len(info.VirtTypes) == 0 {
		return fmt.Errorf("%w: the host has no QEMU that works", hypervisor.ErrUnsupported)
	}
	text := domainxml.CopierXML(info.VirtTypes[0], copierID(id).String(), disk)
	return h.withSession(ctx, true, func(s *session) error {
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
		if err != nil {
			return err
		}
		if err = beginBackup(s.rpc, dom, domainxml.CopierDisk, to); err == nil {
			err = awaitBackup(ctx, func(context.Context) (bool, error) { return backupEnded(s.rpc, dom, progress) })
		}
		// QEMU writes the tables of a qcow2 file when it closes it, which may be after the job's end: it is asked to
		// end, never killed.
		return errors.Join(err, s.rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyGraceful))
	})
}

// copierID is the UUID of the domain that copies a stopped one's disk: one at a time.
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

// beginBackup begins to copy one disk into a qcow2 file that is there.
func beginBackup(rpc *golibvirt.Libvirt, dom golibvirt.Domain, dev, to string) error {
	text, err := xml.Marshal(backupXML{Mode: "push", Disk: backupDisk{
		Name: dev, Backup: "yes", Type: "file", Driver: volumeFormat{"qcow2"}, Target: backupTarget{to},
	}})
	if err != nil {
		return err
	}
	return rpc.DomainBackupBegin(dom, string(text), nil, golibvirt.DomainBackupBeginReuseExternal)
}

// awaitBackup asks until a backup has ended. The job goes on when ctx ends.
func awaitBackup(ctx context.Context, ended func(context.Context) (bool, error)) error {
	ticker := time.NewTicker(progressEvery / 5)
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

// backupEnded reports whether a domain's backup has ended, and why it failed if it did.
func backupEnded(rpc *golibvirt.Libvirt, dom golibvirt.Domain, progress func(hypervisor.Job)) (bool, error) {
	running, err := jobOn(rpc, dom)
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
		jobOf(params).operation == golibvirt.DomainJobOperationStrBackup {
		return true, nil
	}
	why := typedParams(params).text(golibvirt.DomainJobErrmsg)
	if why == "" {
		why = "it ended before it was whole"
	}
	return false, fmt.Errorf("%w: %s", hypervisor.ErrAborted, why)
}

// EndCopy implements hypervisor.Domains.
func (h *host) EndCopy(ctx context.Context, id string) error {
	what := "end the copy of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.fail(what, err, true)
	}
	copier := golibvirt.Domain{UUID: golibvirt.UUID(copierID(id))}
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainDestroyFlags(copier, golibvirt.DomainDestroyDefault)
	})
	if err != nil && !notFound(err) {
		return h.fail(what, err, true)
	}
	running, err := h.job(ctx, dom)
	if err != nil {
		if notFound(err) || errors.Is(sentinel(err, false), hypervisor.ErrState) {
			return nil
		}
		return h.fail(what, err, false)
	}
	if running.operation == golibvirt.DomainJobOperationStrBackup {
		err = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainAbortJob(dom) })
		if err != nil && !errors.Is(sentinel(err, true), hypervisor.ErrState) {
			return h.fail(what, err, true)
		}
	}
	if err := h.letGo(ctx, dom); errors.As(err, new(*lostError)) {
		return h.fail(what, err, true)
	}
	return nil // any other answer: there is no agent, or nothing was frozen
}
