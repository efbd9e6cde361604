package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// FillBase implements hypervisor.Layers.
func (h *host) FillBase(
	ctx context.Context, id string, l hypervisor.Layer, above string, progress func(hypervisor.JobProgress),
) error {
	ctx = h.apartIfOnCeph(ctx, id)
	return h.moveDisks("merge "+l.Top+" into "+l.Base, id, func(dom golibvirt.Domain) error {
		defer h.forgetDomain(dom)
		canCommit, err := h.canCommit(ctx)
		if err != nil {
			return err
		}
		if !canCommit && above != "" {
			return fmt.Errorf("%w: AppArmor forbids a commit", hypervisor.ErrUnsupported)
		}
		d, err := h.readLayered(ctx, dom)
		hasDomain := err == nil
		switch {
		case err != nil && !isNotFound(err):
			return err
		case d.active && d.devs[l.Top] != "" && !canCommit:
			return h.pullBase(ctx, dom, d.devs[l.Top], l, progress)
		case d.active && d.devs[l.Top] != "":
			return h.fillInStep(ctx, dom, l, func(rpc *golibvirt.Libvirt) error { return beginCommit(rpc, dom, l) }, progress)
		case above == "":
			return h.commitInCopier(ctx, id, l, progress)
		}
		if hasDomain { // libvirt must read the chains from the headers again, whenever the commit ends.
			if err := h.forgetChains(ctx, id, d); err != nil {
				return err
			}
		}
		if dev := d.standingOn(l.Top); dev != "" {
			return cmp.Or(h.commitBelow(ctx, dom, dev, l, progress), h.forgetChains(ctx, id, d))
		}
		if err := h.endCopier(ctx, copierID(id)); err != nil {
			return err
		}
		disks := []domainxml.CopierSource{{Path: above, Format: "qcow2", Sparse: true}}
		return h.withCopier(ctx, copierID(id), disks, func(copier golibvirt.Domain) error {
			return h.commitBelow(ctx, copier, domainxml.CopierDisk(0), l, progress)
		})
	})
}

// standingOn returns the name of the active domain's disk that has a file among its backing files, or "".
func (d layeredDomain) standingOn(file string) string {
	for dev, disk := range d.drives {
		if d.active && slices.ContainsFunc(disk.Backing, func(f domainxml.LiveFile) bool { return f.Path == file }) {
			return dev
		}
	}
	return ""
}

// forgetChains takes the backing files of a domain's disks out of its persistent definition.
func (h *host) forgetChains(ctx context.Context, id string, d layeredDomain) error {
	var same []hypervisor.DiskRename
	for file := range d.devs {
		if ownFile().MatchString(file) {
			same = append(same, hypervisor.DiskRename{From: file, To: file})
		}
	}
	return h.RepointDisks(ctx, id, same)
}

// commitBelow commits a backing file of an active domain's disk. QEMU takes it out of the chain at the end.
func (h *host) commitBelow(
	ctx context.Context, dom golibvirt.Domain, dev string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	err := h.doWithTimeout(ctx, flushPatience, func(rpc *golibvirt.Libvirt) error {
		if err := activateDisks(rpc, dom); err != nil {
			return err
		}
		return rpc.DomainBlockCommit(dom, dev, golibvirt.OptString{l.Base}, golibvirt.OptString{l.Top}, 0, 0)
	})
	if err != nil {
		return err
	}
	err = h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		found, _, _, done, total, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		if found != 0 && progress != nil {
			progress(hypervisor.JobProgress{
				BytesTotal: int64(total), BytesDone: int64(done), BytesRemaining: int64(total - done),
			})
		}
		return found == 0, err
	})
	if err != nil {
		return err
	}
	d, err := h.readLayered(ctx, dom)
	if err == nil && (!d.active || d.standingOn(l.Top) != "") {
		err = errCopyEnded
	}
	return h.explainMirror(ctx, l.Base, err)
}
