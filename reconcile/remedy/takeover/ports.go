package takeover

import (
	"context"
	"log/slog"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Env holds the dependencies of a takeover.
type Env struct {
	Record   Record
	Hosts    Hosts
	Frozen   TryLocker // excludes the operations that work on frozen instances
	Endpoint string    // address of this cluster's API, written into claims
	Times    operation.Times
	Log      *slog.Logger
	// Operations lets a takeover observe the two sides of a stuck migration.
	Operations *operation.Env
}

// Record is the replicated record that a takeover rebuilds.
type Record interface {
	commit.Record
	// Term returns the raft term in which this process leads, or 0.
	Term() uint64
}

// Hosts gives access to the fleet's hosts.
type Hosts interface {
	// Connect returns a connection with the parameters of the host block.
	Connect(ctx context.Context, host *spec.Host) (hypervisor.Host, error)
	// Open returns a connection to a known host, which may have left the spec.
	Open(ctx context.Context, host spec.Address) (hypervisor.Host, error)
	// OpenClaimed is Open with deadlines on calls, and fails unless this cluster has claimed the host.
	OpenClaimed(ctx context.Context, st state.State, host spec.Address) (hypervisor.Host, error)
	// Observe reads the hosts of desired and of the record.
	Observe(ctx context.Context, desired *spec.Spec) (*observed.Fleet, error)
	// Pools returns the pools in which the fleet may have files.
	Pools(st state.State, desired *spec.Spec) []spec.Pool
	// Name returns a host's name for messages.
	Name(st state.State, host spec.Address) string
}

// TryLocker is a lock that can be acquired without blocking.
type TryLocker interface {
	TryLock() bool
	Unlock()
}
