package libvirt

import (
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// PlugNIC implements hypervisor.Domains.
func (h *host) PlugNIC(ctx context.Context, id string, nic hypervisor.NIC) error {
	action := "plug " + nic.MAC + " of domain " + id + " into " + nic.Source
	live, err := h.readLiveXML(ctx, action, id)
	if err != nil {
		return err
	}
	iface, err := h.replug(ctx, action, live, nic)
	if err != nil {
		return err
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

// AttachNIC implements hypervisor.Domains.
func (h *host) AttachNIC(ctx context.Context, def hypervisor.Definition, mac string) error {
	action := "attach " + mac + " to domain " + def.UUID
	at := slices.IndexFunc(def.NICs, func(n hypervisor.NIC) bool { return n.MAC == mac })
	if at < 0 {
		return h.failAs(action, hypervisor.ErrRefused, "its definition has no such interface")
	}
	text, err := domainxml.NICXML(def.NICs[at], def)
	if err != nil {
		return h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	switch iface, err := h.readLiveNIC(ctx, action, def.UUID, func(live string) (_ string, err error) {
		if text, err = domainxml.PlaceNIC(live, text, def.NICs[at].Slot, def.PCI); err != nil {
			return "", err
		}
		return domainxml.FindNIC(live, mac)
	}); {
	case err != nil:
		return err
	case iface != "": // libvirt would add a second one
		return h.failAs(action, hypervisor.ErrExists, "it has that interface")
	}
	if err := h.defineFilters(ctx, def.UUID, def.NICs[at:at+1]); err != nil {
		return h.failChange(action, err)
	}
	attach := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAttachDeviceFlags(dom, text, uint32(golibvirt.DomainAffectLive))
	}
	err = h.changeDomain(ctx, "attach "+mac+" to", def.UUID, attach)
	if reply.Matches(err, golibvirt.ErrInternalError, reply.FromQEMU) { // QEMU may have been denied vhost-net
		plain, unread := h.readLiveNIC(ctx, action, def.UUID, func(live string) (string, error) {
			return domainxml.WithoutVhost(live, text)
		})
		if unread == nil && plain != "" {
			text = plain
			err = h.changeDomain(ctx, "attach "+mac+" to", def.UUID, attach)
		}
	}
	if reply.Matches(err, golibvirt.ErrInternalError, reply.FromDomain) { // no PCI address could be assigned
		return fmt.Errorf("%w: %w", hypervisor.ErrNoSlot, err)
	}
	return err
}

// DetachNIC implements hypervisor.Domains.
func (h *host) DetachNIC(ctx context.Context, id, mac string) error {
	action := "detach " + mac + " from domain " + id
	iface, err := h.findLiveNIC(ctx, action, id, mac)
	switch {
	case err != nil:
		return err
	case iface == "":
		return h.failAs(action, hypervisor.ErrNotFound, "it has no such interface")
	}
	return h.changeDomain(ctx, "detach "+mac+" from", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainDetachDeviceFlags(dom, iface, uint32(golibvirt.DomainAffectLive))
	})
}

// findLiveNIC returns the <interface> of a running domain that has a MAC address, or "" if there is none.
func (h *host) findLiveNIC(ctx context.Context, action, id, mac string) (string, error) {
	return h.readLiveNIC(ctx, action, id, func(text string) (string, error) { return domainxml.FindNIC(text, mac) })
}

// readLiveNIC applies pick to the XML of a running domain.
func (h *host) readLiveNIC(ctx context.Context, action, id string, pick func(string) (string, error)) (string, error) {
	text, err := h.readLiveXML(ctx, action, id)
	if err != nil {
		return "", err
	}
	if text, err = pick(text); err != nil {
		return "", h.failRead(action, err)
	}
	return text, nil
}
