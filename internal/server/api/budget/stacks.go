package budget

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

const (
	// MaxOpenOfStack limits a stack's requests in flight. Streams, consoles and blocking reads reserve little or no
	// memory, but each has a connection, buffers and a goroutine that wakes at every change.
	MaxOpenOfStack = 256
	smallFleet     = 1 << 20 // the cost in bytes below which planning the applied spec needs no turn
)

// OfStack returns how much of a budget of total bytes the requests of one stack may hold together.
func OfStack(total int64) int64 { return total / 4 }

// limit returns the memory that the request's account can draw on.
func (r *Reservation) limit() int64 {
	if r.caller.Tenant != "" {
		return OfStack(r.budget.total)
	}
	return r.share.limit
}

// Open counts a request of a stack as in flight until end is called. Other callers aren't counted.
func (b *Budget) Open(caller auth.Caller) (end func(), err error) {
	if caller.Tenant == "" {
		return func() {}, nil
	}
	account := caller.Account()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open[account] >= MaxOpenOfStack {
		return nil, problem.TryLater(wire.CodeTooMany, busyPause, fmt.Sprintf(
			"stack %s has %d requests, streams and consoles open: close some", caller.Tenant, MaxOpenOfStack))
	}
	b.open[account]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.open[account]--
		if b.open[account] == 0 {
			delete(b.open, account)
		}
	}, nil
}
