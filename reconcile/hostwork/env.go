package hostwork

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// Record is the replicated record as work on hosts needs it.
type Record interface {
	// State returns the newest state known to this process.
	State() state.State
	// Propose commits a command and returns the result of applying it. After an error it is unknown whether the command
	// was committed.
	Propose(ctx context.Context, command state.Command) (state.Result, error)
	// Term returns the raft term in which this process leads, 0 when it doesn't.
	Term() uint64
}

// Hosts opens hosts by address.
type Hosts interface {
	// Host returns a connection to the host. It fails only if the address is unknown.
	Host(ctx context.Context, address spec.Address) (hypervisor.Host, error)
	// Target returns the host's connection parameters, for use as a migration's destination.
	Target(address spec.Address) (hypervisor.Target, error)
}

// Env holds the dependencies and caches that all work of one controller shares.
type Env struct {
	Record Record
	Hosts  Hosts
	// Endpoint is the address of this cluster's API, which is written into claims. It may be empty.
	Endpoint string
	Log      *slog.Logger
	Limits   timed.Limits // of single calls to a host
	// PutBack fills a cached image's volume again, under the name that overlays have for it, unless it is intact.
	PutBack func(context.Context, hypervisor.Host, disk.Ref, disk.Original, disk.Progress) error
	// SettleAutostart gives a guest the autostart that its block asks for, unless an operation works on it.
	SettleAutostart func(context.Context, *state.Instance) error
	// HasSuccessor reports whether another server would take over if this process died. It may be nil.
	HasSuccessor func(context.Context) bool
	// HostSecret returns the secret from which the hosts' certificates follow. It may be nil; see authority.
	HostSecret func() ([]byte, error)

	// Merges has the merges that run in the background.
	Merges Merges

	certifier certifier
	pools     sync.Map // set of poolKey values for which EnsurePool has succeeded
	routes    routeCache
}

// Begin returns the access of a new piece of work in an epoch. It reports no progress until its Reporter is set.
func (e *Env) Begin(st state.State, epoch uint64) Access {
	return Access{
		Env: e, Log: e.Log, Epoch: epoch, Desired: st.Desired, Cluster: st.ClusterID, Fleet: st.Fleet,
		opened: map[spec.Address]hypervisor.Host{}, claimed: map[spec.Address]bool{},
	}
}

// Commit proposes a command, and returns ErrLost unless it has taken effect.
func (e *Env) Commit(ctx context.Context, command state.Command) error {
	result, err := e.Record.Propose(ctx, command)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	if result.Refused != nil {
		return fmt.Errorf("%w: %w", ErrLost, result.Refused)
	}
	return nil
}
