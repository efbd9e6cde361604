package libvirt

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// addressSessionIdle is how long the connection for address queries stays open after its last use.
const addressSessionIdle = time.Minute

// maxGuestAddresses limits the addresses accepted from one guest, because its agent can't be trusted.
const maxGuestAddresses = 32

// addressCache queries and remembers the addresses of guests. It has a dedicated connection, because a hanging agent
// occupies one of the few request slots that libvirtd gives a client for several seconds.
type addressCache struct {
	mu        sync.Mutex
	session   *session
	entries   map[string]addressEntry // by UUID
	idleTimer *time.Timer             // closes the session
}

// addressEntry holds the latest known addresses of one domain.
type addressEntry struct {
	addresses  []hypervisor.GuestAddress
	answeredAt time.Time // when the agent last answered; zero if it never has
	pending    bool
	slow       bool // the agent didn't answer the last query in time
}

// GuestAddresses implements hypervisor.Guests.
func (h *host) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	s, err := h.addresses.connect(ctx, h)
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
	return h.addresses.lookup(uuids), nil
}

// connect returns the session for address queries, and opens one if necessary.
func (c *addressCache) connect(ctx context.Context, h *host) (*session, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil && c.session.conn.Err() == nil {
		c.idleTimer.Reset(addressSessionIdle)
		return c.session, nil
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err != nil {
		return nil, &rpcconn.NotSentError{Err: err}
	}
	stop := context.AfterFunc(h.background, func() { s.close(errClosed) })
	c.session, c.entries = s, map[string]addressEntry{}
	c.idleTimer = time.AfterFunc(addressSessionIdle, func() {
		stop()
		s.close(errClosed)
	})
	return s, nil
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
		c.mu.Lock()
		defer c.mu.Unlock()
		if entry := c.entries[id]; entry.answeredAt.IsZero() || time.Since(entry.answeredAt) > agentAnswerTTL {
			entry.addresses = found
			c.entries[id] = entry
		}
	})
	c.forEachDomain(ctx, s, c.sortSlowLast(uuids), func(id string, dom golibvirt.Domain) {
		if !c.beginAgentQuery(id) {
			return
		}
		seen, err := s.rpc.DomainInterfaceAddresses(dom, uint32(golibvirt.DomainInterfaceAddressesSrcAgent), 0)
		c.endAgentQuery(id, parseAddresses(seen, golibvirt.DomainInterfaceAddressesSrcAgent), err)
		if hypervisor.FailedSubdriver(s.classify(err)) != "" {
			s.close(err) // It has no heartbeat that would find it stale.
		}
	})
}

// agentAnswerTTL is how long an agent's answer takes precedence over the host's leases and ARP table.
const agentAnswerTTL = time.Minute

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
		if s.acquireSlot(ctx) != nil {
			return
		}
		wait.Go(func() {
			defer func() { <-s.slots }()
			fn(id, dom)
		})
	}
	wait.Wait()
}

func (c *addressCache) sortSlowLast(uuids []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	ordered := slices.Clone(uuids)
	slices.SortStableFunc(ordered, func(a, b string) int {
		switch x, y := c.entries[a].slow, c.entries[b].slow; {
		case x == y:
			return 0
		case y:
			return -1
		}
		return 1
	})
	return ordered
}

// beginAgentQuery marks a guest's agent as being queried. It returns false if the previous query is still pending.
func (c *addressCache) beginAgentQuery(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[id]
	if entry.pending {
		return false
	}
	entry.pending, entry.slow = true, true
	c.entries[id] = entry
	return true
}

func (c *addressCache) endAgentQuery(id string, found []hypervisor.GuestAddress, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[id]
	entry.pending = false
	entry.slow = reply.HasCode(err, golibvirt.ErrAgentUnresponsive, golibvirt.ErrAgentCommandTimeout)
	if err == nil && len(found) > 0 {
		entry.addresses, entry.answeredAt = found, time.Now()
	}
	c.entries[id] = entry
}

func (c *addressCache) lookup(uuids []string) map[string][]hypervisor.GuestAddress {
	c.mu.Lock()
	defer c.mu.Unlock()
	addresses := map[string][]hypervisor.GuestAddress{}
	for _, id := range uuids {
		if known := c.entries[id].addresses; len(known) > 0 {
			addresses[id] = known
		}
	}
	return addresses
}

// parseAddresses returns the distinct valid addresses of the interfaces. The input may come from a guest and can't be
// trusted.
func parseAddresses(
	interfaces []golibvirt.DomainInterface, source golibvirt.DomainInterfaceAddressesSource,
) []hypervisor.GuestAddress {
	from := map[golibvirt.DomainInterfaceAddressesSource]hypervisor.AddressSource{
		golibvirt.DomainInterfaceAddressesSrcAgent: hypervisor.FromAgent,
		golibvirt.DomainInterfaceAddressesSrcLease: hypervisor.FromLease,
		golibvirt.DomainInterfaceAddressesSrcArp:   hypervisor.FromARP,
	}[source]
	var found []hypervisor.GuestAddress
	for _, iface := range interfaces {
		if len(iface.Hwaddr) == 0 {
			continue
		}
		for _, a := range iface.Addrs {
			ip, err := netip.ParseAddr(a.Addr)
			if err != nil || len(found) == maxGuestAddresses {
				continue
			}
			address := hypervisor.GuestAddress{
				MAC: strings.ToLower(iface.Hwaddr[0]), IP: ip.Unmap().WithZone(""), From: from,
			}
			if !slices.Contains(found, address) {
				found = append(found, address)
			}
		}
	}
	return found
}
