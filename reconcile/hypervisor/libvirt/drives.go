package libvirt

import (
	"context"
	"errors"
	"fmt"
	"time"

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
	for try := 1; ; try++ {
		err := h.changeDomain(ctx, action, id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			return rpc.DomainUpdateDeviceFlags(dom, element,
				golibvirt.DomainDeviceModifyLive|golibvirt.DomainDeviceModifyForce)
		})
		if !errors.Is(err, hypervisor.ErrRefused) || try == 4 {
			return err
		}
		select { // libvirt learns late that a tray has closed, and until then doesn't open it.
		case <-time.After(time.Duration(try) * 200 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}
