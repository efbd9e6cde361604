package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// guestPatience is how long guests have to say which addresses they have, all of them together.
const guestPatience = 2 * time.Second

// GuestAddresses returns the addresses that instances really have, by UUID: what their agents, libvirt's DHCP leases
// and the hosts' ARP tables tell. All hosts and guests are asked at once. Who doesn't answer soon is left out, so it
// never takes longer than a moment.
func (c *Controller) GuestAddresses(ctx context.Context) map[string][]planner.GuestAddress {
	defer c.hosts.looking()()
	ctx, cancel := context.WithTimeout(ctx, guestPatience)
	defer cancel()
	on := map[spec.Address][]string{}
	for _, in := range c.rec.State().Instances.All() {
		if !in.Stopped {
			on[in.Host] = append(on[in.Host], in.UUID)
		}
	}
	var mu sync.Mutex
	told := map[string][]planner.GuestAddress{}
	var wait sync.WaitGroup
	for host, uuids := range on {
		wait.Go(func() {
			h, err := c.hosts.Host(ctx, host)
			if err != nil {
				return
			}
			found, err := h.GuestAddresses(ctx, uuids)
			if err != nil {
				return // that a host doesn't answer is said of the host
			}
			mu.Lock()
			defer mu.Unlock()
			for uuid, addresses := range found {
				told[uuid] = fromGuests(addresses)
			}
		})
	}
	wait.Wait()
	return told
}

func fromGuests(all []hypervisor.GuestAddress) []planner.GuestAddress {
	addresses := make([]planner.GuestAddress, len(all))
	for i, a := range all {
		addresses[i] = planner.GuestAddress{MAC: a.MAC, IP: a.IP, From: string(a.From)}
	}
	return addresses
}
