package hypervisor

import "context"

// Blocklist is a Ceph cluster as the controller itself reaches it. libvirt has no call that shuts a client out.
// Addresses are IP addresses as Ceph sees them, without port or nonce. Its errors never contain the key, and wrap
// ErrNoAgent if the controller lacks Ceph's programs.
type Blocklist interface {
	// ListClients returns who has the volume with a path open, or ErrNotFound.
	ListClients(ctx context.Context, login CephLogin, volume string) (CephClients, error)
	// Block makes the whole cluster refuse all present and future clients at an address for years. It may be repeated.
	Block(ctx context.Context, login CephLogin, address string) error
	// Unblock ends that. It succeeds if the address isn't blocked.
	Unblock(ctx context.Context, login CephLogin, address string) error
	// CheckAccess fails unless the controller can change the blocklist with a login. It changes nothing.
	CheckAccess(ctx context.Context, login CephLogin) error
}

// CephClients has an address for each client of a volume. A client that is cut off and has never written is in neither
// list, and can still write when it returns.
type CephClients struct {
	Watchers []string // Ceph has heard from these within its watch timeout
	Lockers  []string // the last to write, even if it died long ago
}
