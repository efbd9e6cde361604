package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// PlugNIC implements hypervisor.Domains.
func (h *host) PlugNIC(ctx context.Context, id string, nic hypervisor.NIC) error {
	action := "plug " + nic.MAC + " of domain " + id + " into " + nic.Source
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	state, err := h.readState(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if !state.isActive() {
		return h.failAs(action, hypervisor.ErrState, "it is off")
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil {
		return h.failRead(action, err)
	}
	iface, err := domainxml.Replug(text, nic)
	if err != nil {
		return h.failRead(action, err)
	}
	if iface == "" {
		return h.failAs(action, hypervisor.ErrNotFound, "it has no such interface")
	}
	return h.changeDomain(ctx, "plug "+nic.MAC+" into "+nic.Source+" of", id,
		func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			return rpc.DomainUpdateDeviceFlags(dom, iface,
				golibvirt.DomainDeviceModifyFlags(golibvirt.DomainAffectLive))
		})
}
