package reconcile

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/queue"
)

// rescanInterval is how long a busy loop may take to notice changes of the record that it didn't make itself.
const rescanInterval = 250 * time.Millisecond

// loop is the state of one call of Run.
type loop struct {
	c        *Controller
	epoch    uint64
	queue    *queue.Queue
	results  chan workerResult
	idle     chan *queue.Item // idle workers receive their next operation here
	lookups  chan struct{}    // bounds the prefetches that are asking a host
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
	l := &loop{
		c: c, epoch: c.rec.Term(), queue: queue.New(), results: make(chan workerResult), idle: make(chan *queue.Item),
		lookups: make(chan struct{}, c.opts.Parallelism),
	}
	defer close(l.idle)
	retry := time.NewTicker(c.opts.Retry)
	defer retry.Stop()
	for changed := true; ; {
		changes := c.rec.Changes()
		changed = changed || c.rec.State().Index != l.scanned
		if changed && (l.lastScan.IsZero() || time.Since(l.lastScan) >= rescanInterval || l.queue.CountRunning() == 0) {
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
			l.queue.RetryParked()
		}
	}
}

// changesIfIdle returns changes if no operation is running, and nil otherwise. Running operations change the record
// constantly, so a periodic scan is enough then.
func (l *loop) changesIfIdle(changes <-chan struct{}) <-chan struct{} {
	if l.queue.CountRunning() > 0 {
		return nil
	}
	return changes
}

// rescanTimer returns the timer for the periodic scan, or nil if there is no work. An idle server sleeps until the
// record changes.
func (l *loop) rescanTimer() <-chan time.Time {
	if l.queue.CountRunning() == 0 && l.queue.CountReady() == 0 {
		return nil
	}
	return time.After(rescanInterval)
}

func (l *loop) scan() {
	st := l.c.rec.State()
	// A refused start also changes the record's index, so only new or withdrawn operations justify a retry.
	withdrawn, changed := l.queue.Scan(st)
	if changed {
		l.stalled = false
	}
	for _, op := range withdrawn {
		l.reportEnd(op)
	}
	l.abortCancelled()
	l.queue.RetryIfFenced(st)
	l.queue.CancelOutdatedPrefetches(st)
	l.scanned, l.lastScan = st.Index, time.Now()
}

// startReady hands ready operations to workers, up to Options.Parallelism and as many evacuations.
func (l *loop) startReady(ctx context.Context) {
	if l.c.isHalted() {
		return
	}
	for {
		it := l.queue.Next(l.c.opts.Parallelism, l.c.rec.State().Desired)
		if it == nil {
			if !l.resolveStall(ctx) {
				return
			}
			continue
		}
		if l.startPrefetch(ctx, it) {
			continue
		}
		if l.workers < l.queue.CountRunning() {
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
	if q.CountActive() > 0 || !q.HasHeld() {
		return false
	}
	if !l.stalled {
		l.stalled = true
		q.ReleaseAll()
		return true
	}
	if q.HasParked() {
		return false
	}
	for it := range q.HeldInVain() {
		l.withdraw(ctx, it.Op.ID, state.Unstartable+": "+it.Refusal)
	}
	l.scan()
	l.stalled = true
	return q.CountReady() > 0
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
	for _, op := range l.queue.Withdraw(st, id) {
		l.reportEnd(op)
	}
}

// publishStatus publishes the loop's state for AwaitOperations.
func (l *loop) publishStatus() {
	idle := l.queue.CountActive() == 0 && (l.queue.CountReady()+l.queue.CountFetching() == 0 || l.c.isHalted())
	l.c.loop.set(loopState{idle: idle, uploading: l.queue.IsUploading(), scanned: l.scanned})
}

// handleResult updates the queue with a worker's result.
func (l *loop) handleResult(ctx context.Context, e workerResult) error {
	stalled := l.stalled
	l.stalled = false
	st := l.c.rec.State()
	switch e.kind {
	case endFinal:
		if op, ok := st.Operations.Get(e.item.Op.ID); ok {
			l.reportEnd(op)
		}
		for _, op := range l.queue.Done(st, e.item) {
			l.reportEnd(op)
		}
	case endHeld:
		l.explainWait(e.item, e.err)
		e.item.Refusal = e.err.Error()
		l.queue.Hold(e.item)
		// The obstacle may have gone since the refusal, so one refusal proves nothing. Only a refusal in the retry that
		// resolveStall starts, with nothing running, is conclusive.
		l.stalled = stalled
	case endFetched:
		l.queue.EndPrefetch(e.item)
	case endImpossible:
		l.queue.FreeSlot(e.item)
		l.withdraw(ctx, e.item.Op.ID, e.err.Error())
	case endParked:
		l.queue.Park(e.item)
		if op, ok := st.Operations.Get(e.item.Op.ID); ok {
			e.item.Op = op
			l.c.parkedCauses.Store(op.ID, parkedCause{e.err, op.CancelReason})
			l.c.feed.Send(planner.Progress{
				At: time.Now(), Operation: *op, Step: "waiting for its host", Message: e.err.Error(),
			})
		}
		l.queue.RetryIfFenced(st)
	case endLost:
		l.queue.Park(e.item)
		if ctx.Err() == nil {
			return fmt.Errorf("%w: %w", ErrNotLeader, e.err)
		}
	}
	return nil
}

func (l *loop) reportEnd(op *state.Operation) {
	l.c.parkedCauses.Delete(op.ID)
	l.c.feed.Send(planner.Progress{At: time.Now(), Operation: *op, Message: op.Error})
}

// waitForWorkers waits until all running operations have returned.
func (l *loop) waitForWorkers() {
	for range l.queue.CountRunning() + l.queue.CountFetching() {
		<-l.results
	}
}

// explainWait tells followers why the record refuses to start an operation on backups, whenever that reason is new.
func (l *loop) explainWait(it *queue.Item, refusal error) {
	if it.Op.Backup == nil || it.Op.IsScheduledCopy() || it.Refusal == refusal.Error() {
		return
	}
	if why := l.c.rec.State().WhyBackupWaits(it.Op); why != "" {
		l.c.feed.Send(planner.Progress{
			At: time.Now(), Operation: *it.Op, Step: state.StepNote, Message: "pending: " + why,
		})
	}
}

// warnOfStalls tells followers and the log of each copy that has stalled, once.
func (c *Controller) warnOfStalls() {
	for _, p := range c.feed.TakeStalls(time.Now()) {
		c.log.Warn(p.Message, "request", p.Operation.Request, "operation", p.Operation.ID)
		c.feed.Send(p)
	}
}
