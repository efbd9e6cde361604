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
)

// restAfter is how long the connection for questions stays open when nobody asks.
const restAfter = time.Minute

// mostAddresses bounds what is taken of one guest: its agent can say anything.
const mostAddresses = 32

// hearsay is what guests said of their addresses. An agent that hangs keeps one of the requests that libvirtd takes of
// a client for seconds, so they are asked on a connection of their own.
type hearsay struct {
	mu      sync.Mutex
	session *session
	heard   map[string]heard // by UUID
	rest    *time.Timer      // ends the session
}

// heard is the newest answer about one domain.
type heard struct {
	addresses []hypervisor.GuestAddress
	at        time.Time // zero: its agent hasn't answered
	asking    bool
	slow      bool // it didn't answer in time when it was last asked
}

// GuestAddresses implements hypervisor.Guests.
func (h *host) GuestAddresses(ctx context.Context, uuids []string) (map[string][]hypervisor.GuestAddress, error) {
	s, err := h.hearsay.connect(ctx, h)
	if err != nil {
		return nil, h.fail("ask guests for their addresses", err, false)
	}
	all := make(chan struct{})
	go func() {
		defer close(all)
		h.hearsay.ask(ctx, s, uuids)
	}()
	select {
	case <-all:
	case <-ctx.Done():
	}
	return h.hearsay.tell(uuids), nil
}

// connect returns the connection for questions, opened when there is none.
func (g *hearsay) connect(ctx context.Context, h *host) (*session, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.session != nil && g.session.conn.ended() == nil {
		g.rest.Reset(restAfter)
		return g.session, nil
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err != nil {
		return nil, &notSentError{err}
	}
	forget := context.AfterFunc(h.background, func() { s.close(errClosed) })
	g.session, g.heard = s, map[string]heard{}
	g.rest = time.AfterFunc(restAfter, func() {
		forget()
		s.close(errClosed)
	})
	return s, nil
}

// ask asks the host first, which never hangs, and then the guests, those last whose agent was slow before.
func (g *hearsay) ask(ctx context.Context, s *session, uuids []string) {
	g.each(ctx, s, uuids, func(id string, dom golibvirt.Domain) {
		var found []hypervisor.GuestAddress
		for _, source := range []golibvirt.DomainInterfaceAddressesSource{
			golibvirt.DomainInterfaceAddressesSrcLease, golibvirt.DomainInterfaceAddressesSrcArp,
		} {
			if seen, err := s.rpc.DomainInterfaceAddresses(dom, uint32(source), 0); err == nil {
				found = append(found, addressesOf(seen, source)...)
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if was := g.heard[id]; was.at.IsZero() || time.Since(was.at) > agentTrust {
			was.addresses = found
			g.heard[id] = was
		}
	})
	g.each(ctx, s, g.quickFirst(uuids), func(id string, dom golibvirt.Domain) {
		if !g.begin(id) {
			return
		}
		seen, err := s.rpc.DomainInterfaceAddresses(dom, uint32(golibvirt.DomainInterfaceAddressesSrcAgent), 0)
		g.end(id, addressesOf(seen, golibvirt.DomainInterfaceAddressesSrcAgent), err)
	})
}

// agentTrust is how long an agent's answer counts for more than what the host knows.
const agentTrust = time.Minute

// each calls fn for the domains, as many at once as libvirtd takes, until ctx ends. What was begun then goes on.
func (g *hearsay) each(ctx context.Context, s *session, uuids []string, fn func(id string, dom golibvirt.Domain)) {
	var wait sync.WaitGroup
	for _, id := range uuids {
		dom, err := domainRef(id)
		if err != nil {
			continue
		}
		if s.acquire(ctx) != nil {
			return
		}
		wait.Go(func() {
			defer func() { <-s.slots }()
			fn(id, dom)
		})
	}
	wait.Wait()
}

func (g *hearsay) quickFirst(uuids []string) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	ordered := slices.Clone(uuids)
	slices.SortStableFunc(ordered, func(a, b string) int {
		switch x, y := g.heard[a].slow, g.heard[b].slow; {
		case x == y:
			return 0
		case y:
			return -1
		}
		return 1
	})
	return ordered
}

// begin notes that a guest is asked, and returns false when it still thinks about the last question.
func (g *hearsay) begin(id string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	was := g.heard[id]
	if was.asking {
		return false
	}
	was.asking, was.slow = true, true
	g.heard[id] = was
	return true
}

func (g *hearsay) end(id string, found []hypervisor.GuestAddress, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.heard[id]
	now.asking, now.slow = false, err != nil && strings.Contains(err.Error(), "not responding")
	if err == nil && len(found) > 0 {
		now.addresses, now.at = found, time.Now()
	}
	g.heard[id] = now
}

func (g *hearsay) tell(uuids []string) map[string][]hypervisor.GuestAddress {
	g.mu.Lock()
	defer g.mu.Unlock()
	told := map[string][]hypervisor.GuestAddress{}
	for _, id := range uuids {
		if known := g.heard[id].addresses; len(known) > 0 {
			told[id] = known
		}
	}
	return told
}

// addressesOf keeps what reads as an address, each once. Who said it may have written anything.
func addressesOf(
	interfaces []golibvirt.DomainInterface, source golibvirt.DomainInterfaceAddressesSource,
) []hypervisor.GuestAddress {
	from := map[golibvirt.DomainInterfaceAddressesSource]hypervisor.AddressSource{
		golibvirt.DomainInterfaceAddressesSrcAgent: hypervisor.FromAgent,
		golibvirt.DomainInterfaceAddressesSrcLease: hypervisor.FromLease,
		golibvirt.DomainInterfaceAddressesSrcArp:   hypervisor.FromARP,
	}[source]
	var found []hypervisor.GuestAddress
	for _, one := range interfaces {
		if len(one.Hwaddr) == 0 {
			continue
		}
		for _, a := range one.Addrs {
			ip, err := netip.ParseAddr(a.Addr)
			if err != nil || len(found) == mostAddresses {
				continue
			}
			address := hypervisor.GuestAddress{
				MAC: strings.ToLower(one.Hwaddr[0]), IP: ip.Unmap().WithZone(""), From: from,
			}
			if !slices.Contains(found, address) {
				found = append(found, address)
			}
		}
	}
	return found
}
