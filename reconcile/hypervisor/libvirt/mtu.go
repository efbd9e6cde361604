package libvirt

import (
	"cmp"
	"context"
	"sync"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// fitMTUs is domainxml.FitMTUs with this host's bridges. It asks for those only if an MTU is at stake.
func (h *host) fitMTUs(ctx context.Context, before, text string, nics []hypervisor.NIC) (string, error) {
	survey := sync.OnceValue(func() hypervisor.NetworkSurvey {
		survey, _ := h.SurveyNetworks(ctx) // Suits copes with unknown bridges, and an evacuation must go on.
		return survey
	})
	return domainxml.FitMTUs(before, text, nics, func(source hypervisor.NICSource, mtu int) bool {
		return survey().Suits(source, mtu)
	})
}

// replug is domainxml.Replug. It refuses a bridge that the tap doesn't suit, because libvirt moves a tap with the MTU
// that it has: the one that the domain states, or else that of its old bridge.
func (h *host) replug(ctx context.Context, action, live string, nic hypervisor.NIC) (string, error) {
	from, mtu, err := domainxml.Tap(live, nic.MAC)
	if err != nil {
		return "", h.failRead(action, err)
	}
	if from.Source != "" && from != nic.Plug() {
		survey, err := h.SurveyNetworks(ctx)
		if err != nil {
			return "", err
		}
		if mtu = cmp.Or(mtu, survey.MTUOf(from)); mtu != nic.MTU && !survey.Suits(nic.Plug(), mtu) {
			return "", h.failAs(action, hypervisor.ErrRefused, "its tap would bring the MTU %d there", mtu)
		}
	}
	return domainxml.Replug(live, nic)
}
