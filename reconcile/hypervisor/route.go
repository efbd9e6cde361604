package hypervisor

import "fmt"

// The ports on which libvirt receives migrations, unless qemu.conf says otherwise.
const (
	FirstMigrationPort = 49152
	LastMigrationPort  = 49215
)

// RouteRequest describes the migrations for which a route is wanted.
type RouteRequest struct {
	Dest      Target
	Address   string // the only name or IP address of the destination to try; "" leaves the choice to FindRoute
	Encrypted bool   // see MigrateRequest
	PostCopy  bool   // also test whether the destination accepts post-copy
}

// Route is the way that a migration's data takes. It is separate from the connection between the hosts' daemons.
type Route struct {
	Address string // for MigrateRequest.Address; "" if the destination's own choice is to be used
	Via     string // the name or address that the data goes to, whoever chose it
	// Bypassed is the destination's host name, if the route uses another address because that name doesn't work.
	Bypassed   string
	Encrypted  bool
	NoPostCopy bool // post-copy was requested, and the destination refuses it or the route is encrypted
}

// RouteFault is the part of a route that doesn't work.
type RouteFault int

// The faults.
const (
	RouteUnreachable   RouteFault = iota // the name doesn't resolve, or the port can't be reached
	RouteNoCertificate                   // the destination's QEMU can't accept TLS
	RouteNoHandshake                     // the route works without TLS only
)

// RouteError is the proof that migrations to a host fail. It matches ErrRefused.
type RouteError struct {
	Fault RouteFault
	Via   string // the name or address that was tried last
	Cause error
}

func (e *RouteError) Error() string {
	switch e.Fault {
	case RouteNoCertificate:
		return fmt.Sprintf("the destination's QEMU has no usable certificates: %v", e.Cause)
	case RouteNoHandshake:
		return fmt.Sprintf("the TLS handshake with %s fails: %v", e.Via, e.Cause)
	}
	return fmt.Sprintf("migration data doesn't reach %s: %v", e.Via, e.Cause)
}

// IsAboutTLS reports whether the route would work unencrypted, as far as that is known.
func (e *RouteError) IsAboutTLS() bool { return e.Fault != RouteUnreachable }

// Unwrap returns ErrRefused.
func (e *RouteError) Unwrap() error { return ErrRefused }
