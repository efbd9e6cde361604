package libvirt

import (
	"context"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/sanlock"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// leaseProbe names one run of the probe that takes a lease.
type leaseProbe string

// disk returns the path of the probe's empty disk, after which libvirt names the lease. Every host has the folder,
// QEMU can enter it, and a reboot empties it.
func (p leaseProbe) disk() string { return "/run/libvirt/np-lease-" + string(p) }

// takeLease runs a probe with a new disk for an instant, and returns that disk's lease as sanlock has left it. If a
// holder is given, the probe has to win the lease from that host.
func (d leaseDir) takeLease(ctx context.Context, probe leaseProbe, holder *sanlock.Owner) (sanlock.Record, error) {
	disk := probe.disk()
	err := d.h.withLeaseProbe(ctx, probe, func(s *session, dom golibvirt.Domain) error {
		if err := d.rescan(ctx); err != nil {
			return err
		}
		lease, err := d.readLease(ctx, disk) // libvirt has created it, but takes it only for a guest that runs.
		if isFileMissing(err) {
			return errNoDiskLeases
		}
		if err == nil && holder != nil {
			file, data := volumeRef(d.pool, sanlock.LeaseFile(disk)), sanlock.Challenge(lease, *holder).Encode()
			err = d.h.writeRange(ctx, file, 0, data)
		}
		if err == nil {
			err = s.rpc.DomainResume(dom)
		}
		if err == nil {
			err = s.rpc.DomainSuspend(dom) // Unlike the probe's end, this waits for the release.
		}
		return err
	})
	if err != nil {
		return sanlock.Record{}, err
	}
	return d.readLease(ctx, disk)
}

// withLeaseProbe calls fn with a paused probe, which ends with the connection. Its name and UUID are fixed, so that log
// files and security profiles don't pile up, and so it waits for any other.
func (h *host) withLeaseProbe(ctx context.Context, probe leaseProbe, fn func(*session, golibvirt.Domain) error) error {
	p, err := h.readPlatform(ctx)
	if err != nil {
		return err
	}
	disk := probe.disk()
	text := domainxml.LeaseProbeXML(uuid.NewSHA1(poolNamespace, []byte("lease")).String(), p.Arch, p.Machine, disk)
	return h.withTransientPool(ctx, path.Dir(disk), func(pool golibvirt.StoragePool) error {
		defer h.deleteProbeFiles(ctx, pool, probe)
		ctx, cancel := context.WithTimeout(ctx, h.opts.MeasureTimeout)
		defer cancel()
		return h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
			empty := hypervisor.VolumeSpec{Name: path.Base(disk), Format: "raw", Bytes: 4096}
			_, err := s.rpc.StorageVolCreateXML(pool, storagexml.EncodeVolume(empty, nil), 0)
			if err != nil && !reply.HasCode(err, golibvirt.ErrStorageVolExist) {
				return err
			}
			const flags = golibvirt.DomainStartPaused | golibvirt.DomainStartAutodestroy
			dom, err := s.rpc.DomainCreateXML(text, flags)
			for reply.HasCode(err, golibvirt.ErrOperationInvalid) && pause(ctx, leasePoll) {
				dom, err = s.rpc.DomainCreateXML(text, flags)
			}
			if err != nil {
				return err
			}
			defer s.rpc.DomainDestroy(dom)
			return fn(s, dom)
		})
	})
}

// deleteProbeFiles removes a probe's disk or lease, whichever the pool has. One that stays does no harm.
func (h *host) deleteProbeFiles(ctx context.Context, pool golibvirt.StoragePool, probe leaseProbe) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
	defer cancel()
	for _, name := range []string{path.Base(probe.disk()), sanlock.LeaseFile(probe.disk())} {
		_ = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(volumeRef(pool, name), 0) })
	}
}
