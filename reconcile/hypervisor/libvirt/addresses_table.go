package libvirt

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// maxGuestAddresses limits the addresses accepted from one guest, because its agent can't be trusted.
const maxGuestAddresses = 32

// agentAnswerTTL is how long an agent's answer takes precedence over the host's leases and ARP table.
const agentAnswerTTL = time.Minute

// addressTable holds the addresses of one host's guests. Call reset before its first use. It is safe for concurrent
// use.
type addressTable struct {
	mu      sync.Mutex
	entries map[string]addressEntry // by UUID
}

// addressEntry holds the latest known addresses of one domain.
type addressEntry struct {
	addresses  []hypervisor.GuestAddress
	answeredAt time.Time // when the agent last answered; zero if it never has
	pending    bool
	slow       bool // the agent didn't answer the last query in time
}

// reset empties the table.
func (t *addressTable) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries = map[string]addressEntry{}
}

// setFromHost records the addresses that the host reports for a guest, unless its agent has answered recently.
func (t *addressTable) setFromHost(id string, found []hypervisor.GuestAddress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if entry := t.entries[id]; entry.answeredAt.IsZero() || time.Since(entry.answeredAt) > agentAnswerTTL {
		entry.addresses = found
		t.entries[id] = entry
	}
}

// sortSlowLast returns a copy of uuids in which the guests with slow agents come last.
func (t *addressTable) sortSlowLast(uuids []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	ordered := slices.Clone(uuids)
	slices.SortStableFunc(ordered, func(a, b string) int {
		switch x, y := t.entries[a].slow, t.entries[b].slow; {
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
func (t *addressTable) beginAgentQuery(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	entry := t.entries[id]
	if entry.pending {
		return false
	}
	entry.pending, entry.slow = true, true
	t.entries[id] = entry
	return true
}

// endAgentQuery records an agent's answer, or libvirt's error.
func (t *addressTable) endAgentQuery(id string, found []hypervisor.GuestAddress, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	entry := t.entries[id]
	entry.pending = false
	entry.slow = reply.HasCode(err, golibvirt.ErrAgentUnresponsive, golibvirt.ErrAgentCommandTimeout)
	if err == nil && len(found) > 0 {
		entry.addresses, entry.answeredAt = found, time.Now()
	}
	t.entries[id] = entry
}

// lookup returns the known addresses of the guests, by UUID.
func (t *addressTable) lookup(uuids []string) map[string][]hypervisor.GuestAddress {
	t.mu.Lock()
	defer t.mu.Unlock()
	addresses := map[string][]hypervisor.GuestAddress{}
	for _, id := range uuids {
		if known := t.entries[id].addresses; len(known) > 0 {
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
