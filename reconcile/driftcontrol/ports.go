package driftcontrol

import (
	"context"
	"log/slog"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// Env holds the dependencies of the drift controller. All of them must be safe for concurrent use.
type Env struct {
	Record   Record
	Hosts    Hosts
	Observer Observer
	Actions  Actions
	// Approving serialises the drift controller's approvals with those of users.
	Approving sync.Locker
	// Publish is called with each new status, and with nil when Run ends.
	Publish func(*drift.Status)
	Log     *slog.Logger
}

// Record is the replicated record.
type Record interface {
	commit.Record
	// Term returns the raft term in which this process leads, or 0.
	Term() uint64
	// Changes returns a channel that is closed when the state changes.
	Changes() <-chan struct{}
}

// Hosts lists the fleet's hosts and connects to them.
type Hosts interface {
	// List returns the hosts of the applied spec, and the recorded hosts that left it.
	List(st state.State) []*spec.Host
	// Target returns the connection parameters of a host block.
	Target(host *spec.Host) hypervisor.Target
	// Connect returns a connection with those parameters.
	Connect(ctx context.Context, host *spec.Host) (hypervisor.Host, error)
	// Name returns a host's name for messages.
	Name(st state.State, host spec.Address) string
}

// Observer observes hosts, and holds the last observation that plans and metrics share.
type Observer interface {
	// NewRequest returns a request for an observation. The caller adds the hosts.
	NewRequest(st state.State) observe.Observer
	// ObserveBriefly observes some hosts without their pools and CPUs.
	ObserveBriefly(ctx context.Context, hosts []spec.Address) (observe.Partial, error)
	// Last returns the shared observation, or nil if there is none yet.
	Last() *observed.Fleet
	// Merge updates the shared observation.
	Merge(parts ...observe.Partial)
}

// Actions are the changes that rounds and chores can make.
type Actions interface {
	// Approve commits the plan that recompute returns, if it matches the approval. The caller holds Env.Approving.
	Approve(ctx context.Context, a planner.Approval, recompute PlanFunc) (planner.Approved, error)
	// RecordInventory commits the changed inventories of the observed hosts. The caller holds Env.Approving.
	RecordInventory(ctx context.Context, seen *observed.Fleet) error
	// Freeze freezes instances, except those that have changed in the record since before.
	Freeze(ctx context.Context, before state.State, freezes []state.Freeze) error
	// DecideOffer approves, submits or refuses an offer, and calls its Done. It calls terms before each plan, from the
	// caller's goroutine.
	DecideOffer(ctx context.Context, o Offer, terms TermsFunc, meter Meter) (Decision, error)
	// Housekeeping deletes stale definitions, expired trash and unused images. It asks mayBegin before each chore.
	// Calls may overlap.
	Housekeeping(ctx context.Context, mayBegin func() bool) error
	// Sweep deletes the stale definitions that were seen on some hosts.
	Sweep(ctx context.Context, seen *observed.Fleet, hosts []spec.Address) error
	// Rebalance makes one round of the spec's rebalance block.
	Rebalance(ctx context.Context) error
}

// PlanFunc computes a plan, and returns it with the observation and the state that it is based on.
type PlanFunc func() (*plan.Plan, *observed.Fleet, state.State, error)
