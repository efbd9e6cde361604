package spec

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
)

// Migration limits concurrent migrations and sets the policy for live migrations that don't converge.
type Migration struct {
	ParallelPerHost int `json:"parallel_per_host,omitempty"` // as source or destination; 0: 2
	ParallelTotal   int `json:"parallel_total,omitempty"`    // 0: 8
	BandwidthMiBps  int `json:"bandwidth,omitempty"`         // per migration, MiB/s; 0: no limit
	MaxDowntimeMs   int `json:"max_downtime_ms,omitempty"`   // 0: the hypervisor's default

	// Timeout limits a live migration. If it is 0, a migration may run as long as it makes progress.
	Timeout   time.Duration `json:"timeout,omitempty"`
	OnTimeout MigrationEnd  `json:"on_timeout,omitempty"` // "": AbortMigration
	// ProgressTimeout limits the time in which a live migration gets no nearer to its end. 0 is five minutes.
	ProgressTimeout time.Duration `json:"progress_timeout,omitempty"`
	// NoAutoConverge turns off the throttling of a guest that writes to memory or disks faster than they are copied.
	NoAutoConverge bool `json:"no_auto_converge,omitempty"`

	NativeTLS NativeTLS `json:"native_tls,omitempty"` // "": TLSAuto

	Source Source `json:"source,omitzero"`
}

// MigrationEnd is the action taken when a live migration times out.
type MigrationEnd string

// The actions on timeout, each with its equivalent in Nova.
const (
	// AbortMigration leaves the guest running on the source host (live_migration_timeout_action = abort).
	AbortMigration MigrationEnd = "abort"
	// PauseGuest pauses the guest until its remaining memory is copied (force_complete).
	PauseGuest MigrationEnd = "pause"
	// PostCopy resumes the guest on the destination host, which fetches the remaining memory on demand
	// (live_migration_permit_post_copy).
	PostCopy MigrationEnd = "post-copy"
)

// NativeTLS says which migrations QEMU encrypts (Nova's live_migration_with_native_tls).
type NativeTLS string

// The values of NativeTLS.
const (
	TLSAuto   NativeTLS = "auto" // see Migration.Encrypts
	TLSAlways NativeTLS = "always"
	TLSNever  NativeTLS = "never"
)

// Encrypts reports whether the guests' data that one host sends to another is encrypted. By default it is, unless
// novaplan itself talks to one of them in plain text, and the source doesn't log in to the destination over TLS.
func (m *Migration) Encrypts(from, to *Host) bool {
	if m.NativeTLS == TLSAlways || m.NativeTLS == TLSNever {
		return m.NativeTLS == TLSAlways
	}
	scheme := func(uri string) string {
		scheme, _, _ := strings.Cut(strings.ToLower(uri), "://")
		return scheme
	}
	login := scheme(cmp.Or(to.PeerURI, to.URI))
	return scheme(from.URI) != "qemu+tcp" && scheme(to.URI) != "qemu+tcp" || login == "qemu+tls" || login == "qemu"
}

// HasRoutes reports whether the spec sets NativeTLS or the InboundAddress of any host.
func (s *Spec) HasRoutes() bool {
	for i := range s.Hosts {
		if s.Hosts[i].InboundAddress != "" {
			return true
		}
	}
	return s.Migration.NativeTLS != ""
}

// CheckRoutes returns an error if NativeTLS or an InboundAddress is invalid.
func (s *Spec) CheckRoutes() error {
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.InboundAddress != "" {
			if err := CheckInboundAddress(h.InboundAddress); err != nil {
				return fmt.Errorf("%s: live_migration_inbound_addr: %w", h.Address, err)
			}
		}
	}
	switch s.Migration.NativeTLS {
	case "", TLSAuto, TLSAlways, TLSNever:
		return nil
	}
	return fmt.Errorf("migration: native_tls is auto, always or never, not %q", s.Migration.NativeTLS)
}

var hostnamePattern = lazy.Regexp(`^\w[\w-]*(\.\w[\w-]*)*\.?$`)

// CheckInboundAddress returns an error unless address is a name or an IP address by which one host can reach another.
func CheckInboundAddress(address string) error {
	ip, err := netip.ParseAddr(address)
	switch {
	case err != nil && (!hostnamePattern().MatchString(address) || strings.Trim(address, "0123456789.") == ""):
		return fmt.Errorf("%q isn't a host name or an IP address without scheme, brackets, prefix and port", address)
	case ip.IsLoopback(), ip.IsUnspecified(), ip.IsMulticast(), ip.Zone() != "",
		strings.EqualFold(address, "localhost"):
		return fmt.Errorf("%q doesn't lead other hosts to this one", address)
	}
	return nil
}
