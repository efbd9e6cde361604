package daemon

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/forward"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/metrics"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// apiBackend implements the ports of the API by passing each call to the active controller.
type apiBackend struct {
	node        *cluster.Node
	controllers *controllerSlot
	meter       driftcontrol.Meter // records the duration of plans
	uploads     *uploads.Store
	isElected   func() bool // reports whether raft has this member as its leader
	// checkServers adds to Doctor. It may be nil.
	checkServers func(context.Context) []planner.Check
}

// unavailable returns an error that asks the client to retry, because another member may answer shortly.
func unavailable(err error) error {
	return &wire.Error{Code: wire.CodeNoLeader, Message: err.Error()}
}

// callOnce runs call on the active controller. If the call fails because leadership changed, the error is a retryable
// one.
func (b *apiBackend) callOnce(ctx context.Context, call func(context.Context, *activeController) error) error {
	active, ctx, done := b.controllers.acquire(ctx)
	defer done()
	if active == nil {
		return unavailable(errLeadershipChanged)
	}
	err := call(ctx, active)
	switch {
	case err == nil:
		return nil
	case errors.Is(context.Cause(ctx), errLeadershipChanged):
		return unavailable(errLeadershipChanged)
	case errors.Is(err, reconcile.ErrNotLeader), errors.Is(err, cluster.ErrNotLeader):
		return unavailable(err)
	}
	return err
}

// awaitOwnLead gives a member that has just been elected the time to open the hosts. Requests reach it before that.
func (b *apiBackend) awaitOwnLead(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, forward.LeaderWait)
	defer cancel()
	for b.controllers.leading() == nil && b.isElected() {
		if loop.Sleep(ctx, forward.LeaderPollInterval) != nil {
			return
		}
	}
}

// callLeader is like callOnce, but fails unless this member leads.
func (b *apiBackend) callLeader(ctx context.Context, call func(context.Context, *activeController) error) error {
	b.awaitOwnLead(ctx)
	return b.callOnce(ctx, func(ctx context.Context, c *activeController) error {
		if c.role != roleLeader {
			return unavailable(errLeadershipChanged)
		}
		return call(ctx, c)
	})
}

// callRetrying runs a read-only call, and repeats it on the next controller if the active one is replaced. Reads
// therefore survive a change of leader.
func (b *apiBackend) callRetrying(ctx context.Context, call func(context.Context, *activeController) error) error {
	timeout := time.NewTimer(forward.LeaderWait)
	defer timeout.Stop()
	for {
		active, changed := b.controllers.peek()
		err := b.callOnce(ctx, call)
		if err == nil || active != nil && active.life.Err() == nil {
			return err
		}
		select {
		case <-changed:
		case <-timeout.C:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// State returns the record as this member has it.
func (b *apiBackend) State() state.State { return b.node.State() }

// Observe observes the hosts.
func (b *apiBackend) Observe(ctx context.Context, desired *spec.Spec) (seen *observed.Fleet, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		seen, err = c.Observe(ctx, desired)
		return err
	})
	return seen, err
}

// LastObservation returns the hosts as last observed, or nil if this member does not lead.
func (b *apiBackend) LastObservation() *observed.Fleet {
	if leader := b.controllers.leading(); leader != nil {
		return leader.LastObservation()
	}
	return nil
}

// Plan computes a plan.
func (b *apiBackend) Plan(
	ctx context.Context, desired *spec.Spec, opts plan.Options,
) (plan *plan.Plan, seen *observed.Fleet, err error) {
	begun := time.Now()
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		plan, seen, err = c.Plan(ctx, desired, opts)
		return err
	})
	b.meter.Planned(metrics.OriginRequest, time.Since(begun), err)
	return plan, seen, err
}

// Explain explains the placement of one instance.
func (b *apiBackend) Explain(
	ctx context.Context, desired *spec.Spec, address spec.Address,
) (e *planner.Explanation, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		e, err = c.Explain(ctx, desired, address)
		return err
	})
	return e, err
}

// Approve commits a plan.
func (b *apiBackend) Approve(ctx context.Context, a planner.Approval) (approved planner.Approved, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		approved, err = c.Approve(ctx, a)
		return err
	})
	return approved, err
}

// Submit stores a plan for later approval.
func (b *apiBackend) Submit(ctx context.Context, s planner.Submitted) (id string, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, active *activeController) error {
		id, err = active.Submit(ctx, s)
		return err
	})
	return id, err
}

// AwaitOperations waits for operations.
func (b *apiBackend) AwaitOperations(ctx context.Context, ids []string) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		return c.AwaitOperations(ctx, ids)
	})
}

// ReplicaRounds implements api.ReplicaRounds.
func (b *apiBackend) ReplicaRounds() map[string]planner.RoundStatus {
	if active := b.controllers.leading(); active != nil {
		return active.ReplicaRounds()
	}
	return nil
}

// ParkedCause implements api.ParkedOperations.
func (b *apiBackend) ParkedCause(id string) error {
	if active := b.controllers.leading(); active != nil {
		return active.ParkedCause(id)
	}
	return nil
}

// Transfer implements api.Transfers.
func (b *apiBackend) Transfer(id string) *planner.Progress {
	if active := b.controllers.leading(); active != nil {
		return active.Transfer(id)
	}
	return nil
}

// Follow delivers the progress of operations, across changes of leadership.
func (b *apiBackend) Follow(ctx context.Context) <-chan planner.Progress {
	out := make(chan planner.Progress, 16)
	first := b.followActive(ctx) // Subscribe before returning, so that no event is missed.
	go func() {
		defer close(out)
		for in := first; ; in = b.followActive(ctx) {
			for p := range in {
				select {
				case out <- p:
				case <-ctx.Done():
					return
				}
			}
			if ctx.Err() != nil {
				return
			}
		}
	}()
	return out
}

// followActive delivers the progress of the active controller, if any, until the slot changes.
func (b *apiBackend) followActive(ctx context.Context) <-chan planner.Progress {
	active, changed := b.controllers.peek()
	ctx, cancel := context.WithCancel(ctx)
	var in <-chan planner.Progress
	if active != nil {
		in = active.Follow(ctx)
	}
	out := make(chan planner.Progress)
	go func() {
		defer close(out)
		defer cancel()
		for {
			select {
			case p, ok := <-in:
				if !ok {
					return
				}
				select {
				case out <- p:
				case <-ctx.Done():
					return
				}
			case <-changed:
				return
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// Halt withdraws all pending operations. Unlike a command's controller, a server's keeps running.
func (b *apiBackend) Halt() {
	ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
	defer cancel()
	// After a failure, the caller sees the operations that remain.
	_ = api.Withdraw(ctx, b.node, state.Cancel{Reason: state.CancelledByHand}, func(st state.State) (ids []string) {
		for id, op := range st.Operations.All() {
			if op.Phase == state.Pending {
				ids = append(ids, id)
			}
		}
		return ids
	})
}

// withdrawTimeout bounds how long a cluster may take to record a cancellation.
const withdrawTimeout = 10 * time.Second

// Abort is like Halt, and also undoes running operations. That uses up the controller, so lead starts a new one.
func (b *apiBackend) Abort() {
	b.Halt()
	active, _, done := b.controllers.acquire(context.Background())
	defer done()
	if active != nil && active.role == roleLeader {
		active.Abort()
	}
}

// AbortOperation aborts one running operation, and reports whether it could.
func (b *apiBackend) AbortOperation(id string) bool {
	leader := b.controllers.leading()
	return leader != nil && leader.AbortOperation(id)
}

// Doctor checks the hosts, and the files of uploaded images.
func (b *apiBackend) Doctor(ctx context.Context, desired *spec.Spec) (checks []planner.Check, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		checks, err = c.Doctor(ctx, desired)
		return err
	})
	if err != nil {
		return nil, err
	}
	if b.checkServers != nil {
		checks = append(checks, b.checkServers(ctx)...)
	}
	return slices.Concat(checks, checkUploads(ctx, b.uploads), checkImageFiles(ctx, b.uploads)), nil
}

// Takeover rebuilds the record from the hosts.
func (b *apiBackend) Takeover(
	ctx context.Context, desired *spec.Spec, gone []spec.Address, by string, use ...string,
) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		return c.Takeover(ctx, desired, gone, by, use...)
	})
}

// AdvanceRoll takes one step of a roll.
func (b *apiBackend) AdvanceRoll(ctx context.Context, req planner.RollRequest) (result planner.RollResult, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		result, err = c.AdvanceRoll(ctx, req)
		return err
	})
	return result, err
}

// Console connects to a serial port.
func (b *apiBackend) Console(ctx context.Context, address spec.Address, rw io.ReadWriter, force bool) error {
	return b.callOnce(ctx, func(ctx context.Context, c *activeController) error {
		return c.Console(ctx, address, rw, force)
	})
}

// ConsoleLog returns the recent output of a serial port.
func (b *apiBackend) ConsoleLog(ctx context.Context, address spec.Address, most int64) (log []byte, err error) {
	err = b.callOnce(ctx, func(ctx context.Context, c *activeController) (err error) {
		log, err = c.ConsoleLog(ctx, address, most)
		return err
	})
	return log, err
}

// SetPassword sets a password in a guest.
func (b *apiBackend) SetPassword(ctx context.Context, address spec.Address, user, password string) error {
	return b.callOnce(ctx, func(ctx context.Context, c *activeController) error {
		return c.SetPassword(ctx, address, user, password)
	})
}

// GuestStats returns the counters of a guest's devices.
func (b *apiBackend) GuestStats(ctx context.Context, address spec.Address) (stats map[string]any, err error) {
	err = b.callOnce(ctx, func(ctx context.Context, c *activeController) (err error) {
		stats, err = c.GuestStats(ctx, address)
		return err
	})
	return stats, err
}

// Display connects to a VNC server.
func (b *apiBackend) Display(ctx context.Context, address spec.Address, rw io.ReadWriter) error {
	return b.callOnce(ctx, func(ctx context.Context, c *activeController) error { return c.Display(ctx, address, rw) })
}

// SPICE connects to one channel of a SPICE server.
func (b *apiBackend) SPICE(ctx context.Context, address spec.Address, rw io.ReadWriter) error {
	return b.callOnce(ctx, func(ctx context.Context, c *activeController) error { return c.SPICE(ctx, address, rw) })
}

// HasSPICE reports whether an instance serves SPICE.
func (b *apiBackend) HasSPICE(ctx context.Context, address spec.Address) (has bool, err error) {
	err = b.callOnce(ctx, func(ctx context.Context, c *activeController) (err error) {
		has, err = c.HasSPICE(ctx, address)
		return err
	})
	return has, err
}

// GuestAddresses asks guests which addresses they have.
func (b *apiBackend) GuestAddresses(
	ctx context.Context, skip func(*state.Instance) bool,
) (addresses map[string][]planner.GuestAddress) {
	_ = b.callOnce(ctx, func(ctx context.Context, c *activeController) error {
		addresses = c.GuestAddresses(ctx, skip)
		return nil
	})
	return addresses
}

// Standing returns the findings of the drift controller, or false if this member does not lead.
func (b *apiBackend) Standing() (drift.Status, bool) {
	active, _ := b.controllers.peek()
	if active == nil {
		return drift.Status{}, false
	}
	return active.DriftStatus()
}

// PoolUsage says what fills the pools.
func (b *apiBackend) PoolUsage(ctx context.Context, pool, host string) (all []planner.PoolUsage, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		all, err = c.PoolUsage(ctx, pool, host)
		return err
	})
	return all, err
}

// Trash lists the entries of the trash.
func (b *apiBackend) Trash(ctx context.Context) (all []planner.TrashItem, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		all, err = c.Trash(ctx)
		return err
	})
	return all, err
}

// EmptyTrash deletes entries of the trash now.
func (b *apiBackend) EmptyTrash(ctx context.Context, e planner.PurgeRequest) (done planner.PurgeResult, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		done, err = c.EmptyTrash(ctx, e)
		return err
	})
	return done, err
}

// The API finds these ports by type assertion, so a mismatch would otherwise compile.
var (
	_ api.Trash  = (*apiBackend)(nil)
	_ api.Guests = (*apiBackend)(nil)
	_ api.Trash  = (*reconcile.Controller)(nil)
	_ api.Guests = (*reconcile.Controller)(nil)
)
