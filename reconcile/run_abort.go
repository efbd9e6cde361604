package reconcile

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/internal/queue"
)

// aborts tells the workers which operations to abort. The zero value is ready for use.
type aborts struct {
	mu      sync.Mutex
	all     bool
	signals map[string]chan struct{} // by operation, while it has a worker; closed to abort it
}

// watch returns the channel that is closed to abort an operation. Its worker calls done in the end.
func (a *aborts) watch(id string) (aborted <-chan struct{}, done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	signal := make(chan struct{})
	if a.all {
		close(signal)
		return signal, func() {}
	}
	if a.signals == nil {
		a.signals = map[string]chan struct{}{}
	}
	a.signals[id] = signal
	return signal, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.signals, id)
	}
}

// Abort is Halt, and also aborts the running operations, which are then undone.
func (c *Controller) Abort() {
	c.Halt()
	a := &c.aborts
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, signal := range a.signals {
		close(signal)
	}
	a.all, a.signals = true, nil
}

// AbortOperation aborts one running operation, which is then undone unless it is too far. It returns false if no
// worker has the operation now, or it was aborted before.
func (c *Controller) AbortOperation(id string) bool {
	a := &c.aborts
	a.mu.Lock()
	defer a.mu.Unlock()
	signal, ok := a.signals[id]
	if ok {
		close(signal)
		delete(a.signals, id)
	}
	return ok
}

// EndCancelled runs each cancelled operation until it has ended or must wait, and leaves all others alone. It must not
// overlap with Run, which does that too.
func (c *Controller) EndCancelled(ctx context.Context) error {
	var workers errgroup.Group
	workers.SetLimit(c.opts.Parallelism)
	for op := range c.rec.State().Open() {
		if op.CancelReason == "" {
			continue
		}
		workers.Go(func() error {
			switch result := c.executeOperation(ctx, &queue.Item{Op: op, Resumed: true}, c.rec.Term()); result.kind {
			case endFinal:
			case endParked:
				c.parkedCauses.Store(op.ID, parkedCause{result.err, op.CancelReason})
			default:
				return result.err
			}
			return nil
		})
	}
	return workers.Wait()
}

// abortCancelled passes the cancellations that a scan has found on to the workers. A parked operation gets one.
func (l *loop) abortCancelled() {
	for _, it := range l.queue.TakeCancelled() {
		l.c.AbortOperation(it.Op.ID)
	}
}
