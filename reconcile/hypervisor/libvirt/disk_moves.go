package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/diskmove"
)

func (h *host) diskMover(dom golibvirt.Domain) diskmove.Domain {
	return diskmove.Domain{Ref: dom, Do: h.do, Decode: h.inspector().Decode, Await: h.awaitCopy}
}

func (h *host) moveDisks(action, id string, fn func(diskmove.Domain) error) error {
	dom, err := domainRef(id)
	if err == nil {
		err = fn(h.diskMover(dom))
	}
	return h.failChange(action+" of domain "+id, err)
}

// MirrorDisk implements hypervisor.DiskMoves.
func (h *host) MirrorDisk(
	ctx context.Context, id string, m hypervisor.Mirror, progress func(hypervisor.JobProgress),
) error {
	return h.moveDisks("mirror "+m.From, id, func(d diskmove.Domain) error {
		if err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return activateDisks(rpc, d.Ref) }); err != nil {
			return err
		}
		return d.Mirror(ctx, m, progress)
	})
}

// PivotDisk implements hypervisor.DiskMoves.
func (h *host) PivotDisk(ctx context.Context, id string, m hypervisor.Mirror) error {
	return h.moveDisks("make "+m.To+" a disk", id, func(d diskmove.Domain) error { return d.Pivot(ctx, m) })
}

// RepointDisks implements hypervisor.DiskMoves.
func (h *host) RepointDisks(ctx context.Context, id string, files []hypervisor.DiskRename) error {
	return h.moveDisks("change the disks", id, func(d diskmove.Domain) error { return d.Repoint(ctx, files) })
}

// ExportDomain implements hypervisor.DiskMoves.
func (h *host) ExportDomain(
	ctx context.Context, id string, files []hypervisor.DiskRename,
) (exported hypervisor.Exported, err error) {
	dom, err := domainRef(id)
	if err == nil {
		exported, err = h.diskMover(dom).Export(ctx, files)
	}
	return exported, h.failRead("read the definition of domain "+id, err)
}

// SetAutostart implements hypervisor.DiskMoves.
func (h *host) SetAutostart(ctx context.Context, id string, on bool) error {
	var value int32
	if on {
		value = 1
	}
	return h.changeDomain(ctx, "set autostart of", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetAutostart(dom, value)
	})
}
