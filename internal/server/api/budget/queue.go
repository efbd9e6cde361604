package budget

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// Queue runs requests of one kind a few at a time. A caller has at most one place in it, so that many requests of one
// caller delay another caller by only one. It is safe for concurrent use.
type Queue struct {
	name    string
	running chan struct{}      // has an element for each request that runs
	callers loop.Locks[string] // by caller, held while its request waits or runs
}

// NewQueue returns a queue that runs width requests at a time. Refusals call its requests by name, a plural.
func NewQueue(name string, width int) *Queue {
	return &Queue{name: name, running: make(chan struct{}, width)}
}

// Enter waits until the caller's request may run, for at most turnWait. The request must call leave when it is done.
func (q *Queue) Enter(ctx context.Context, caller string) (leave func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, turnWait)
	defer cancel()
	vacate, err := q.callers.Lock(ctx, caller)
	if err != nil {
		return nil, problem.TryLater(wire.CodeTooMany, busyPause,
			"your earlier "+q.name+" aren't done yet, and they run one at a time")
	}
	select {
	case q.running <- struct{}{}:
		return func() { <-q.running; vacate() }, nil
	case <-ctx.Done():
		vacate()
		return nil, problem.TryLater(wire.CodeOverloaded, busyPause, "the server is busy with other users' "+q.name)
	}
}
