package hypervisor

import (
	"context"
	"net/netip"
)

// Guests answers what only guests know, or what was seen of them on the wire.
type Guests interface {
	// GuestAddresses returns the IP addresses that the running ones of some domains have, by UUID. It asks them all at
	// once and returns when ctx ends at the latest, with what is known by then: an agent that hangs holds nobody up,
	// and may have answered by the next time. The error is that of the host.
	GuestAddresses(ctx context.Context, uuids []string) (map[string][]GuestAddress, error)
}

// GuestAddress is an IP address on one of a domain's own NICs.
type GuestAddress struct {
	MAC string // of the NIC, lower case
	IP  netip.Addr
	// From is who told: the guest itself, which can say anything, or the host.
	From AddressSource
}

// AddressSource says how an address is known.
type AddressSource string

// The sources, best first.
const (
	FromAgent AddressSource = "agent" // QEMU's agent in the guest
	FromLease AddressSource = "lease" // libvirt's DHCP server gave it
	FromARP   AddressSource = "arp"   // the host has talked with it
)
