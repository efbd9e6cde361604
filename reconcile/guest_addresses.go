package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// guestAddressTimeout limits a whole call of GuestAddresses.
const guestAddressTimeout = 2 * time.Second

// GuestAddresses returns the guests' actual addresses by UUID, as reported by guest agents, libvirt's DHCP leases and
// the hosts' ARP tables. It queries all hosts concurrently, and omits guests that don't answer within
// guestAddressTimeout. Each guest costs three calls; skip, which may be nil, leaves some out.
func (c *Controller) GuestAddresses(
	ctx context.Context, skip func(*state.Instance) bool,
) map[string][]planner.GuestAddress {
	defer c.hosts.Hold()()
	ctx, cancel := context.WithTimeout(ctx, guestAddressTimeout)
	defer cancel()
	on := map[spec.Address][]string{}
	for _, in := range c.rec.State().Instances.All() {
		if !in.Stopped && (skip == nil || !skip(in)) {
			on[in.Host] = append(on[in.Host], in.UUID)
		}
	}
	var mu sync.Mutex
	byUUID := map[string][]planner.GuestAddress{}
	var wait sync.WaitGroup
	for host, uuids := range on {
		wait.Go(func() {
			h, err := c.hosts.Host(ctx, host)
			if err != nil {
				return
			}
			found, err := h.GuestAddresses(ctx, uuids)
			if err != nil {
				return // The host's own status shows that it is unreachable.
			}
			mu.Lock()
			defer mu.Unlock()
			for uuid, addresses := range found {
				byUUID[uuid] = convertGuestAddresses(addresses)
			}
		})
	}
	wait.Wait()
	return byUUID
}

func convertGuestAddresses(all []hypervisor.GuestAddress) []planner.GuestAddress {
	addresses := make([]planner.GuestAddress, len(all))
	for i, a := range all {
		addresses[i] = planner.GuestAddress{MAC: a.MAC, IP: a.IP, From: string(a.From)}
	}
	return addresses
}
