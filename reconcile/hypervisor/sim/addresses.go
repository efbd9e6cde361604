package sim

import (
	"context"
	"net/netip"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Tell has the agents of a host's guests say that their first NIC has these addresses, and no others. An empty uuid is
// all of them.
func (w *World) Tell(name, uuid string, addresses ...string) {
	w.turn(func(t *turn) {
		h := w.host(name)
		for id, d := range h.domains {
			if uuid == "" || uuid == id {
				d.Addresses = addresses
				t.changedDomain(h, id)
			}
		}
	})
}

// GuestAddresses implements hypervisor.Guests.
func (c *conn) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	told, err := call(ctx, c, "GuestAddresses", func(*turn) (map[string][]hypervisor.GuestAddress, error) {
		told := map[string][]hypervisor.GuestAddress{}
		for _, id := range uuids {
			if d := c.host.domains[id]; d != nil && d.Power == hypervisor.PowerRunning && len(d.active().NICs) > 0 {
				told[id] = d.said()
			}
		}
		return told, nil
	})
	if ctx.Err() != nil { // the guests were too slow, not the host
		return nil, nil
	}
	return told, err
}

// said is what the guest's agent tells, as far as it reads as addresses.
func (d *domain) said() []hypervisor.GuestAddress {
	var all []hypervisor.GuestAddress
	for _, text := range d.Addresses {
		if ip, err := netip.ParseAddr(text); err == nil {
			all = append(all, hypervisor.GuestAddress{
				MAC: strings.ToLower(d.active().NICs[0].MAC), IP: ip, From: hypervisor.FromAgent,
			})
		}
	}
	return all
}
