package hypervisor

import "context"

// StatsReader is implemented by hosts that count for each vCPU, disk and NIC of a guest.
type StatsReader interface {
	// GuestStats returns the statistics of an active domain by the names that `virsh domstats` prints, such as
	// "block.0.rd.bytes". A value is an int64 or a string, and is left out if the host can't read it at the moment. The
	// error is ErrState if no such domain is active.
	GuestStats(ctx context.Context, uuid string) (map[string]any, error)
}
