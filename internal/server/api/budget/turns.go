package budget

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// AwaitTurn makes a large request wait until few others are being computed. Go's scheduler has no priorities, so many
// busy goroutines would delay the leader's heartbeats.
func (r *Reservation) AwaitTurn(ctx context.Context) error {
	if r == nil || r.hasTurn || r.held < largeRequest {
		return nil
	}
	wait, cancel := context.WithTimeoutCause(ctx, turnWait,
		problem.TryLater(wire.CodeOverloaded, busyPause,
			"the server is busy with other large requests of "+r.share.name))
	defer cancel()
	if err := r.awaitOwnRequests(wait); err != nil {
		return err
	}
	select {
	case r.share.turns <- struct{}{}:
		r.hasTurn = true
		return nil
	case <-wait.Done():
		r.dequeue()
		return context.Cause(wait)
	}
}

// awaitOwnRequests waits until no other request of the same account has or awaits a turn.
func (r *Reservation) awaitOwnRequests(ctx context.Context) error {
	if r.queued {
		return nil
	}
	wait, cancel := context.WithTimeoutCause(ctx, turnWait,
		problem.TryLater(wire.CodeOverloaded, busyPause, "the server is busy with your earlier requests"))
	defer cancel()
	for earlier := r.enqueue(); earlier != nil; earlier = r.enqueue() {
		select {
		case <-earlier:
		case <-wait.Done():
			return context.Cause(wait)
		}
	}
	r.queued = true
	return nil
}

// enqueue makes this the only request of its caller that has or awaits a turn, so that no caller takes all turns. If
// there is one already, enqueue returns a channel that is closed when that request's turn ends.
func (r *Reservation) enqueue() <-chan struct{} {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	earlier := r.budget.computing[r.caller.Account()]
	if earlier == nil {
		r.budget.computing[r.caller.Account()] = make(chan struct{})
	}
	return earlier
}

func (r *Reservation) dequeue() {
	r.queued = false
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	close(r.budget.computing[r.caller.Account()])
	delete(r.budget.computing, r.caller.Account())
}

// EndTurn lets the next large request be computed. It does nothing if this request has no turn.
func (r *Reservation) EndTurn() {
	if r != nil && r.hasTurn {
		r.hasTurn = false
		<-r.share.turns
	}
	if r != nil && r.queued {
		r.dequeue()
	}
}
