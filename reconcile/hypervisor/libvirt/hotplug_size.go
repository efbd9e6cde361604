package libvirt

import (
	"context"
	"errors"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// GrowDomain implements hypervisor.Domains.
func (h *host) GrowDomain(ctx context.Context, id string, vcpus int, memoryMiB int64) error {
	const action = "give more vCPUs and memory to"
	d, err := h.GetDomain(ctx, id)
	switch {
	case err != nil:
		return err
	case !d.Power.Active():
		return h.failAs(action+" domain "+id, hypervisor.ErrState, "it is off")
	case vcpus > max(d.VCPUs, d.Most.VCPUs) || memoryMiB > max(d.MemoryMiB, d.Most.MemoryMiB):
		return h.failAs(action+" domain "+id, hypervisor.ErrRefused, "it was started with room for %d vCPUs and %d MiB",
			d.Most.VCPUs, d.Most.MemoryMiB)
	}
	err = h.changeDomainPatiently(ctx, action, id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		if vcpus > d.VCPUs {
			if err := rpc.DomainSetVcpusFlags(dom, uint32(vcpus), uint32(golibvirt.DomainVCPULive)); err != nil {
				return err
			}
		}
		if more := memoryMiB - d.MemoryMiB; more > 0 {
			return rpc.DomainAttachDeviceFlags(dom, domainxml.MemoryXML(more, d.MemoryMiB),
				uint32(golibvirt.DomainAffectLive))
		}
		return nil
	})
	if errors.As(err, new(golibvirt.Error)) { // an earlier, delayed call may have grown the domain meanwhile
		if now, readErr := h.GetDomain(ctx, id); readErr == nil && now.VCPUs >= vcpus && now.MemoryMiB >= memoryMiB {
			return nil
		}
	}
	return err
}
