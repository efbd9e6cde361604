package libvirt

import (
	"context"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// addressCache queries and remembers the addresses of guests. It has a dedicated connection, because a hanging agent
// occupies one of the few request slots that libvirtd gives a client for several seconds.
type addressCache struct {
	side  sideSession
	known addressTable
}

// GuestAddresses implements hypervisor.Guests.
func (h *host) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	s, err := h.addresses.side.connect(ctx, h, h.addresses.known.reset)
	if err != nil {
		return nil, h.failRead("ask guests for their addresses", err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.addresses.refresh(ctx, s, uuids)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return h.addresses.known.lookup(uuids), nil
}

// refresh updates the entries of the given domains. It first reads the host's leases and ARP table, which never hangs,
// and then queries the guest agents, leaving those that were slow before until last.
func (c *addressCache) refresh(ctx context.Context, s *session, uuids []string) {
	c.forEachDomain(ctx, s, uuids, func(id string, dom golibvirt.Domain) {
		var found []hypervisor.GuestAddress
		for _, source := range []golibvirt.DomainInterfaceAddressesSource{
			golibvirt.DomainInterfaceAddressesSrcLease, golibvirt.DomainInterfaceAddressesSrcArp,
		} {
			if seen, err := s.rpc.DomainInterfaceAddresses(dom, uint32(source), 0); err == nil {
				found = append(found, parseAddresses(seen, source)...)
			}
		}
		c.known.setFromHost(id, found)
	})
	c.forEachDomain(ctx, s, c.known.sortSlowLast(uuids), func(id string, dom golibvirt.Domain) {
		if !c.known.beginAgentQuery(id) {
			return
		}
		seen, err := s.rpc.DomainInterfaceAddresses(dom, uint32(golibvirt.DomainInterfaceAddressesSrcAgent), 0)
		c.known.endAgentQuery(id, parseAddresses(seen, golibvirt.DomainInterfaceAddressesSrcAgent), err)
		if hypervisor.FailedSubdriver(s.classify(err)) != "" {
			s.close(err) // It has no heartbeat that would find it stale.
		}
	})
}

// forEachDomain calls fn for each domain, with as much concurrency as the session allows. Once ctx ends it starts no
// more calls, but those in progress continue.
func (c *addressCache) forEachDomain(
	ctx context.Context, s *session, uuids []string, fn func(id string, dom golibvirt.Domain),
) {
	var wait sync.WaitGroup
	for _, id := range uuids {
		dom, err := domainRef(id)
		if err != nil {
			continue
		}
		if s.acquire(ctx, s.slots) != nil {
			return
		}
		wait.Go(func() {
			defer func() { <-s.slots }()
			fn(id, dom)
		})
	}
	wait.Wait()
}
