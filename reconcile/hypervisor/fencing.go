package hypervisor

import (
	"context"
	"errors"
	"time"
)

// Switch is a device that controls a host's power, such as its BMC or an outlet.
type Switch struct {
	Host    Target
	Agent   string            // such as fence_ipmilan
	Options map[string]string // in plain text, passwords included
}

// SwitchTimeout is the longest time that a call of Switches takes, or goes on after its caller has died.
const SwitchTimeout = time.Minute

// The errors of Switches that are no fault of the device.
var (
	ErrNoAgent        = errors.New("not installed on the controller")
	ErrSwitchSettings = errors.New("wrong settings")
)

// Switches operates power switches. Its errors never contain a secret.
type Switches interface {
	// CheckSwitch checks that the agent is installed and accepts the options, without contacting the device.
	CheckSwitch(ctx context.Context, s Switch) error
	// ReadSwitch returns the power state that the device reports.
	ReadSwitch(ctx context.Context, s Switch) (on bool, err error)
	// SetSwitch switches the power on or off. Neither result is evidence; only a later ReadSwitch is.
	SetSwitch(ctx context.Context, s Switch, on bool) error
}

// Prober is implemented by hosts whose silence can be told from a failure to ask.
type Prober interface {
	// Probe opens a new connection, waits for at most the given time, and returns what answered. It returns "" and no
	// error only if the host was addressed and nothing answered. An error, such as a name that can't be resolved, says
	// nothing about the host.
	Probe(ctx context.Context, wait time.Duration) (Speaker, error)
}

// Leases is implemented by hosts whose guests can depend on a lease on shared storage. dir is the leases' directory.
type Leases interface {
	// CheckLease establishes that no guest of this host, running now or started later, can outlive the host's lease. It
	// returns an identifier of the lease, which holds only as long as what was established. The error says what is missing.
	// Guests that write only to Ceph are exempt; see Blocklist.
	CheckLease(ctx context.Context, dir string) (id string, err error)
	// ProbeLease reads another host's lease, as this host sees it. It doesn't wait for the lease to expire.
	ProbeLease(ctx context.Context, dir, id string) (LeaseProbe, error)
}

// LeaseProbe is the state of a host's lease.
type LeaseProbe struct {
	// Renewal changes whenever the host renews the lease, or takes a new one.
	Renewal string
	// Expired is set if the lease has ended and the host has no newer one, so that none of its guests runs.
	Expired bool
	// Undecided is set if it isn't known to have ended, and the host has no newer one.
	Undecided bool
	Evidence  string // what was read, for people
}
