package libvirt

import (
	"context"
	"errors"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// ChangeMedium implements hypervisor.Domains. It forces the tray open, because a guest locks it while it has the
// medium mounted.
func (h *host) ChangeMedium(ctx context.Context, id string, drive hypervisor.Drive) error {
	action := fmt.Sprintf("change the medium in drive %d of", drive.Slot)
	text, err := h.readLiveXML(ctx, action+" domain "+id, id)
	if err != nil {
		return err
	}
	element, err := domainxml.WithMedium(text, drive)
	if err != nil {
		return fmt.Errorf("host %s: %s domain %s: %w", h.name, action, id, err)
	}
	ctx = h.apartIfOnCeph(ctx, id, drive.Path)
	if element, err = h.withLogins(ctx, element); err != nil {
		return h.failRead(action+" domain "+id, err)
	}
	err = h.changeDomain(ctx, action, id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainUpdateDeviceFlags(dom, element,
			golibvirt.DomainDeviceModifyLive|golibvirt.DomainDeviceModifyForce)
	})
	if errors.Is(err, hypervisor.ErrRefused) { // as when a guest reset the drive, and libvirt takes its tray for open
		return fmt.Errorf("%w: apply again after `novaplan reboot`, or while the guest is stopped", err)
	}
	return err
}
