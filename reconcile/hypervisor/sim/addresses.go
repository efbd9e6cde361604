package sim

import (
	"context"
	"net/netip"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetGuestAddresses sets the addresses that a guest's agent reports for its first NIC. An empty uuid selects all guests
// of the host.
func (w *World) SetGuestAddresses(name, uuid string, addresses ...string) {
	w.transact(func(t *txn) {
		h := w.host(name)
		for id, d := range h.domains {
			if uuid == "" || uuid == id {
				d.Addresses = addresses
				t.logDomain(h, id)
			}
		}
	})
}

// GuestAddresses implements hypervisor.Guests.
func (c *conn) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	reported, err := call(ctx, c, "GuestAddresses", func(*txn) (map[string][]hypervisor.GuestAddress, error) {
		reported := map[string][]hypervisor.GuestAddress{}
		for _, id := range uuids {
			if d := c.host.domains[id]; d != nil && d.Power == hypervisor.PowerRunning && len(d.currentDef().NICs) > 0 {
				reported[id] = d.agentAddresses()
			}
		}
		return reported, nil
	})
	if ctx.Err() != nil { // the guests were too slow, not the host
		return nil, nil
	}
	return reported, err
}

// agentAddresses returns the addresses that the guest's agent reports, without those that don't parse.
func (d *domain) agentAddresses() []hypervisor.GuestAddress {
	var all []hypervisor.GuestAddress
	for _, text := range d.Addresses {
		if ip, err := netip.ParseAddr(text); err == nil {
			all = append(all, hypervisor.GuestAddress{
				MAC: strings.ToLower(d.currentDef().NICs[0].MAC), IP: ip, From: hypervisor.FromAgent,
			})
		}
	}
	return all
}
