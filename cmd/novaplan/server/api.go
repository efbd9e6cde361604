package server

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/server/forward"
	"github.com/novaplan/novaplan/cmd/novaplan/server/metrics"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// apiBackend is what the API asks of a server: each call goes to the controller of the moment.
type apiBackend struct {
	node        *cluster.Node
	controllers *controllerSlot
	meter       driftcontrol.Meter // of plans
}

// unavailable: this member can't answer now, and the cluster may in a moment.
func unavailable(err error) error {
	return &wire.Error{Code: api.CodeNoLeader, Message: err.Error()}
}

// callOnce runs call on the present seat. An error that came of losing the seat says so.
func (w *apiBackend) callOnce(ctx context.Context, call func(context.Context, *activeController) error) error {
	held, ctx, done := w.controllers.acquire(ctx)
	defer done()
	if held == nil {
		return unavailable(errLeadershipChanged)
	}
	err := call(ctx, held)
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

// callLeader is like callOnce, but fails unless this member leads.
func (w *apiBackend) callLeader(ctx context.Context, call func(context.Context, *activeController) error) error {
	return w.callOnce(ctx, func(ctx context.Context, s *activeController) error {
		if s.role != roleLeader {
			return unavailable(errLeadershipChanged)
		}
		return call(ctx, s)
	})
}

// callRetrying runs a call that changes nothing, and runs it again on the next seat when it lost its own: whoever asks
// just when the leader changes waits for the next one instead of failing.
func (w *apiBackend) callRetrying(ctx context.Context, call func(context.Context, *activeController) error) error {
	patience := time.NewTimer(forward.LeaderWait)
	defer patience.Stop()
	for {
		now, changed := w.controllers.peek()
		err := w.callOnce(ctx, call)
		if err == nil || now != nil && now.life.Err() == nil {
			return err
		}
		select {
		case <-changed:
		case <-patience.C:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// State returns the record as this member has it.
func (w *apiBackend) State() state.State { return w.node.State() }

// Observe looks at the hosts.
func (w *apiBackend) Observe(ctx context.Context, desired *spec.Spec) (seen *planner.Observed, err error) {
	err = w.callRetrying(ctx, func(ctx context.Context, s *activeController) error {
		seen, err = s.Observe(ctx, desired)
		return err
	})
	return seen, err
}

// Plan computes what would be done.
func (w *apiBackend) Plan(
	ctx context.Context, desired *spec.Spec, opts planner.Options,
) (plan *planner.Plan, seen *planner.Observed, err error) {
	begun := time.Now()
	err = w.callRetrying(ctx, func(ctx context.Context, s *activeController) error {
		plan, seen, err = s.Plan(ctx, desired, opts)
		return err
	})
	w.meter.Planned(metrics.OriginRequest, time.Since(begun), err)
	return plan, seen, err
}

// Explain tells everything about one instance.
func (w *apiBackend) Explain(
	ctx context.Context, desired *spec.Spec, address spec.Address,
) (e *planner.Explanation, err error) {
	err = w.callRetrying(ctx, func(ctx context.Context, s *activeController) error {
		e, err = s.Explain(ctx, desired, address)
		return err
	})
	return e, err
}

// Approve commits a plan.
func (w *apiBackend) Approve(ctx context.Context, a planner.Approval) (approved planner.Approved, err error) {
	err = w.callLeader(ctx, func(ctx context.Context, s *activeController) error {
		approved, err = s.Approve(ctx, a)
		return err
	})
	return approved, err
}

// Submit keeps a plan for somebody to approve.
func (w *apiBackend) Submit(ctx context.Context, s planner.Submitted) (id string, err error) {
	err = w.callLeader(ctx, func(ctx context.Context, held *activeController) error {
		id, err = held.Submit(ctx, s)
		return err
	})
	return id, err
}

// AwaitOperations waits for operations.
func (w *apiBackend) AwaitOperations(ctx context.Context, ids []string) error {
	return w.callLeader(ctx, func(ctx context.Context, s *activeController) error {
		return s.AwaitOperations(ctx, ids)
	})
}

// Follow delivers what happens to operations, from one leadership to the next.
func (w *apiBackend) Follow(ctx context.Context) <-chan planner.Progress {
	out := make(chan planner.Progress, 16)
	first := w.followActive(ctx) // from now on, not from whenever the goroutine begins
	go func() {
		defer close(out)
		for in := first; ; in = w.followActive(ctx) {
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

// followActive delivers what the present seat does until it ends, or there is one.
func (w *apiBackend) followActive(ctx context.Context) <-chan planner.Progress {
	now, changed := w.controllers.peek()
	ctx, cancel := context.WithCancel(ctx)
	var in <-chan planner.Progress
	if now != nil {
		in = now.Follow(ctx)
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

// Halt withdraws what hasn't begun. A server goes on afterwards, so unlike in a command it isn't the
// controller that stops.
func (w *apiBackend) Halt() {
	var waiting []string
	for id, op := range w.node.State().Operations.All() {
		if op.Phase == state.Pending {
			waiting = append(waiting, id)
		}
	}
	if len(waiting) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
	defer cancel()
	// the caller sees what is left
	_, _ = w.node.Propose(ctx, state.Command{Cancel: &state.Cancel{Operations: waiting, Reason: state.CancelledByHand}})
}

// withdrawTimeout bounds how long a cluster may take to record a cancellation.
const withdrawTimeout = 10 * time.Second

// Abort is Halt, and undoes what runs. The controller that did it is of no use afterwards: the leader's loop
// makes another one.
func (w *apiBackend) Abort() {
	w.Halt()
	held, _, done := w.controllers.acquire(context.Background())
	defer done()
	if held != nil && held.role == roleLeader {
		held.Abort()
	}
}

// Doctor checks the hosts.
func (w *apiBackend) Doctor(ctx context.Context, desired *spec.Spec) (checks []planner.Check, err error) {
	err = w.callRetrying(ctx, func(ctx context.Context, s *activeController) error {
		checks, err = s.Doctor(ctx, desired)
		return err
	})
	return checks, err
}

// Takeover rebuilds the record from the hosts.
func (w *apiBackend) Takeover(ctx context.Context, desired *spec.Spec, gone []spec.Address, by string) error {
	return w.callLeader(ctx, func(ctx context.Context, s *activeController) error {
		return s.Takeover(ctx, desired, gone, by)
	})
}

// Console connects to a serial port.
func (w *apiBackend) Console(ctx context.Context, address spec.Address, rw io.ReadWriter, force bool) error {
	return w.callOnce(ctx, func(ctx context.Context, s *activeController) error {
		return s.Console(ctx, address, rw, force)
	})
}

// ConsoleLog reads what a serial port said.
func (w *apiBackend) ConsoleLog(ctx context.Context, address spec.Address, most int64) (log []byte, err error) {
	err = w.callOnce(ctx, func(ctx context.Context, s *activeController) (err error) {
		log, err = s.ConsoleLog(ctx, address, most)
		return err
	})
	return log, err
}

// Display connects to a VNC server.
func (w *apiBackend) Display(ctx context.Context, address spec.Address, rw io.ReadWriter) error {
	return w.callOnce(ctx, func(ctx context.Context, s *activeController) error { return s.Display(ctx, address, rw) })
}

// GuestAddresses asks guests which addresses they have.
func (w *apiBackend) GuestAddresses(ctx context.Context) (told map[string][]planner.GuestAddress) {
	_ = w.callOnce(ctx, func(ctx context.Context, s *activeController) error {
		told = s.GuestAddresses(ctx)
		return nil
	})
	return told
}

// Standing tells what the keeper of the moment has found; false when this member doesn't lead.
func (w *apiBackend) Standing() (drift.Standing, bool) {
	now, _ := w.controllers.peek()
	if now == nil {
		return drift.Standing{}, false
	}
	return now.DriftStatus()
}

// Trash lists what is in the trash.
func (w *apiBackend) Trash(ctx context.Context) (all []planner.Waste, err error) {
	err = w.callRetrying(ctx, func(ctx context.Context, s *activeController) error {
		all, err = s.Trash(ctx)
		return err
	})
	return all, err
}

// EmptyTrash deletes things in the trash now.
func (w *apiBackend) EmptyTrash(ctx context.Context, e planner.Emptying) (done planner.Emptied, err error) {
	err = w.callLeader(ctx, func(ctx context.Context, s *activeController) error {
		done, err = s.EmptyTrash(ctx, e)
		return err
	})
	return done, err
}
