package reconcile

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// rescanInterval is how long a busy loop may take to notice changes of the record that it didn't make itself.
const rescanInterval = 250 * time.Millisecond

// loop is the state of one call of Run.
type loop struct {
	c        *Controller
	epoch    uint64
	queue    *queue
	results  chan workerResult
	idle     chan *item    // idle workers receive their next operation here
	lookups  chan struct{} // bounds the prefetches that are asking a host
	workers  int
	scanned  uint64
	lastScan time.Time
	stalled  bool // all held operations were retried while nothing was running
}

// Run executes the record's operations until ctx ends or this process no longer leads. Operations that an earlier epoch
// began come first, and are finished or revoked. When ctx ends, running operations are left as a crash would leave
// them; use Halt and AwaitOperations for an orderly stop.
func (c *Controller) Run(ctx context.Context) error {
	defer c.loop.set(loopState{ended: true})
	if err := c.checkLeader(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l := &loop{c: c, epoch: c.rec.Term(), queue: newQueue(), results: make(chan workerResult), idle: make(chan *item)}
	l.lookups = make(chan struct{}, c.opts.Parallelism)
	defer close(l.idle)
	retry := time.NewTicker(c.opts.Retry)
	defer retry.Stop()
	for changed := true; ; {
		changes := c.rec.Changes()
		changed = changed || c.rec.State().Index != l.scanned
		if changed && (l.lastScan.IsZero() || time.Since(l.lastScan) >= rescanInterval || l.queue.running == 0) {
			l.scan()
			changed = false
		}
		l.startReady(ctx)
		l.publishStatus()
		c.warnOfStalls()
		select {
		case <-ctx.Done():
			cancel()
			l.waitForWorkers()
			return ctx.Err()
		case e := <-l.results:
			if err := l.handleResult(ctx, e); err != nil {
				cancel()
				l.waitForWorkers()
				return err
			}
		case <-l.changesIfIdle(changes):
			changed = true
		case <-c.loop.wakeup:
			l.scan()
		case <-l.rescanTimer():
		case <-retry.C:
			l.queue.retryParked()
		}
	}
}

// changesIfIdle returns changes if no operation is running, and nil otherwise. Running operations change the record
// constantly, so a periodic scan is enough then.
func (l *loop) changesIfIdle(changes <-chan struct{}) <-chan struct{} {
	if l.queue.running > 0 {
		return nil
	}
	return changes
}

// rescanTimer returns the timer for the periodic scan, or nil if there is no work. An idle server sleeps until the
// record changes.
func (l *loop) rescanTimer() <-chan time.Time {
	if l.queue.running == 0 && l.queue.countReady() == 0 {
		return nil
	}
	return time.After(rescanInterval)
}

func (l *loop) scan() {
	st := l.c.rec.State()
	// A refused start also changes the record's index, so only new or withdrawn operations justify a retry.
	withdrawn, changed := l.queue.scan(st)
	if changed {
		l.stalled = false
	}
	for _, op := range withdrawn {
		l.reportEnd(op)
	}
	l.abortCancelled()
	l.queue.retryIfFenced(st)
	l.queue.cancelOutdatedPrefetches(st)
	l.scanned, l.lastScan = st.Index, time.Now()
}

// startReady hands ready operations to workers, up to Options.Parallelism and as many evacuations.
func (l *loop) startReady(ctx context.Context) {
	if l.c.isHalted() {
		return
	}
	for {
		it := l.queue.next(l.c.opts.Parallelism, l.c.rec.State().Desired)
		if it == nil {
			if !l.resolveStall(ctx) {
				return
			}
			continue
		}
		if l.startPrefetch(ctx, it) {
			continue
		}
		if l.workers < l.queue.running {
			l.workers++
			go l.runWorker(ctx)
		}
		l.idle <- it
	}
}

// runWorker executes one operation after another. A new goroutine for each would have to grow its stack each time.
func (l *loop) runWorker(ctx context.Context) {
	for it := range l.idle {
		l.results <- l.c.executeOperation(ctx, it, l.epoch)
	}
}

// resolveStall handles operations that are held although nothing is running. It first retries them all. Those that are
// refused again are impossible and are withdrawn, unless they may be waiting for a parked operation or an upload. It
// reports whether any operation is ready.
func (l *loop) resolveStall(ctx context.Context) bool {
	q := l.queue
	if q.countActive() > 0 || len(q.held) == 0 {
		return false
	}
	if !l.stalled {
		l.stalled = true
		q.releaseAll()
		return true
	}
	if len(q.parked) > 0 {
		return false
	}
	for id := range q.held {
		if op := q.items[id].op; !q.isFetchingFor(op) && (q.running == 0 || !mayWaitForUpload(op)) {
			l.withdraw(ctx, id, state.Unstartable+": "+q.items[id].refusal)
		}
	}
	l.scan()
	l.stalled = true
	return q.countReady() > 0
}

// withdraw cancels an operation that can't be executed, and notifies followers.
func (l *loop) withdraw(ctx context.Context, id, reason string) {
	err := commit.One(ctx, l.c.rec, state.Command{Cancel: &state.Cancel{Operations: []string{id}, Reason: reason}})
	if err != nil {
		l.c.log.Warn("can't withdraw", "operation", id, "error", err)
	}
	st := l.c.rec.State()
	if op, ok := st.Operations.Get(id); ok && op.Phase.Final() {
		l.reportEnd(op)
	}
	for _, op := range l.queue.removeFinished(st, id) {
		l.reportEnd(op)
	}
	delete(l.queue.held, id)
}

// publishStatus publishes the loop's state for AwaitOperations.
func (l *loop) publishStatus() {
	idle := l.queue.countActive() == 0 && (l.queue.countReady()+len(l.queue.fetching) == 0 || l.c.isHalted())
	l.c.loop.set(loopState{idle: idle, uploading: l.queue.atStage[stored] > 0, scanned: l.scanned})
}

// handleResult updates the queue with a worker's result.
func (l *loop) handleResult(ctx context.Context, e workerResult) error {
	stalled := l.stalled
	l.stalled = false
	st := l.c.rec.State()
	switch e.kind {
	case endFinal:
		if op, ok := st.Operations.Get(e.item.op.ID); ok {
			l.reportEnd(op)
		}
		for _, op := range l.queue.done(st, e.item) {
			l.reportEnd(op)
		}
	case endHeld:
		l.explainWait(e.item, e.err)
		e.item.refusal = e.err.Error()
		l.queue.hold(e.item)
		// The obstacle may have gone since the refusal, so one refusal proves nothing. Only a refusal in the retry that
		// resolveStall starts, with nothing running, is conclusive.
		l.stalled = stalled
	case endFetched:
		l.queue.endPrefetch(e.item)
	case endImpossible:
		l.queue.freeSlot(e.item)
		l.withdraw(ctx, e.item.op.ID, e.err.Error())
	case endParked:
		l.queue.park(e.item)
		if op, ok := st.Operations.Get(e.item.op.ID); ok {
			e.item.op = op
			l.c.parkedCauses.Store(op.ID, parkedCause{e.err, op.CancelReason})
			l.c.feed.send(planner.Progress{
				At: time.Now(), Operation: *op, Step: "waiting for its host", Message: e.err.Error(),
			})
		}
		l.queue.retryIfFenced(st)
	case endLost:
		l.queue.park(e.item)
		if ctx.Err() == nil {
			return fmt.Errorf("%w: %w", ErrNotLeader, e.err)
		}
	}
	return nil
}

func (l *loop) reportEnd(op *state.Operation) {
	l.c.parkedCauses.Delete(op.ID)
	l.c.feed.send(planner.Progress{At: time.Now(), Operation: *op, Message: op.Error})
}

// waitForWorkers waits until all running operations have returned.
func (l *loop) waitForWorkers() {
	for range l.queue.running + len(l.queue.fetching) {
		<-l.results
	}
}
