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
	// ProbeGuest makes the checks of a probe once. It returns what the guest lacks, or "" if it has passed. That text
	// holds nothing that the guest has sent. An error concerns the host or the domain.
	ProbeGuest(ctx context.Context, uuid string, p Probe) (lack string, err error)
	// ConsoleLogSize returns the length of the domain's serial log, from which a Probe can read on.
	ConsoleLogSize(ctx context.Context, uuid string) (int64, error)

	// The following calls go to the guest's agent, and return ErrAgentSilent if that doesn't answer. Those
	// that change the guest return ErrAgentLate instead once they have been sent.

	// AuthorizedKeys returns the lines of a user's authorized_keys, ErrNotFound if there is no such file, or ErrNoUser.
	AuthorizedKeys(ctx context.Context, uuid, user string) ([]string, error)
	// AuthorizeKeys adds lines to that file, and RevokeKeys removes those that are equal to one of lines. It may miss a
	// line with unusual blanks around it, or with bytes that aren't UTF-8.
	AuthorizeKeys(ctx context.Context, uuid, user string, lines []string) error
	RevokeKeys(ctx context.Context, uuid, user string, lines []string) error
	// RewriteKeys replaces the whole file by lines. The comment lines, which AuthorizedKeys leaves out, are lost.
	RewriteKeys(ctx context.Context, uuid, user string, lines []string) error
	// SetPassword sets the password of a user. No error contains it.
	SetPassword(ctx context.Context, uuid, user, password string) error
}

// Probe asks whether a guest serves. Each field that is set is a check.
type Probe struct {
	Agent      bool           // its guest agent answers
	Serial     string         // its serial log has this text
	SerialFrom int64          // the place in the log after which the text counts
	Address    netip.AddrPort // this process can connect to it
	Path       string         // a GET of this path at Address has a status of 2xx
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
