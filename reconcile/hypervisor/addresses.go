package hypervisor

import (
	"context"
	"net/netip"
)

// Guests reports facts that come from the guests themselves or from their network traffic.
type Guests interface {
	// GuestAddresses returns, by UUID, the IP addresses of those of the given domains that are running. It queries them
	// concurrently and returns no later than the end of ctx, with the addresses known by then. A hanging guest agent
	// therefore never blocks the caller, and its answer may appear in the next call. An error concerns the host, never
	// a single guest.
	GuestAddresses(ctx context.Context, uuids []string) (map[string][]GuestAddress, error)
}

// GuestAddress is an IP address on one of a domain's own NICs.
type GuestAddress struct {
	MAC string // of the NIC, lower case
	IP  netip.Addr
	// From is the source of the address: the host, or the guest, whose answers can't be trusted.
	From AddressSource
}

// AddressSource identifies how an address was learned.
type AddressSource string

// The sources, best first.
const (
	FromAgent AddressSource = "agent" // QEMU's agent in the guest
	FromLease AddressSource = "lease" // a lease from libvirt's DHCP server
	FromARP   AddressSource = "arp"   // the host's ARP table
)
