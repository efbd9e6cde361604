package api

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// DefaultRequestMemory is how many bytes the requests in flight may take together, unless Ports says otherwise.
const DefaultRequestMemory = 4 << 30

const (
	// largeRequest is the cost in bytes from which a request keeps a processor busy long enough to delay heartbeats.
	largeRequest = 16 << 20
	turnWait     = 30 * time.Second // for other large requests to be computed
	busyPause    = 2 * time.Second  // that a refused caller is asked to make
	makeWay      = 15 * time.Second // for an operator who was refused to come back
)

// budget shares memory and processors among the requests in flight. Nobody waits for memory: two requests that each
// hold a part and wait for more would wait for ever. It is safe for concurrent use.
type budget struct {
	total int64

	mu               sync.Mutex
	viewers, writers share
	callers          map[string]int64         // bytes held, by auth.Caller.Key
	computing        map[string]chan struct{} // callers who have or await a turn; closed when it ends
	writerRefused    time.Time                // when viewers last held memory that an operator lacked
}

// share is the part of a budget that callers of some roles may use.
type share struct {
	name        string
	limit, used int64
	turns       chan struct{} // has an element for each large request that is being computed
}

// newBudget lets viewers have half, so that they can't keep operators from working.
func newBudget(total int64) *budget {
	turns := max(2, runtime.GOMAXPROCS(0)/3) // both shares together leave a third free
	return &budget{
		total:   total,
		viewers: share{name: "viewers", limit: total / 2, turns: make(chan struct{}, turns)},
		writers: share{name: "operators and admins", limit: total, turns: make(chan struct{}, turns)},
		callers: map[string]int64{}, computing: map[string]chan struct{}{},
	}
}

// forLarge is how much of a limit large requests may fill. The rest is for small ones, such as the one that revokes a
// careless client's token.
func forLarge(limit int64) int64 { return limit - limit/8 }

// reservation is what one request holds of a budget. One goroutine uses it. A nil reservation has no limits: it is
// that of the command in which the controller lives.
type reservation struct {
	budget  *budget
	share   *share
	caller  auth.Caller
	held    int64
	hasTurn bool
}

func (b *budget) reserveFor(caller auth.Caller) *reservation {
	switch {
	case caller.Kind == auth.Local:
		return nil
	case caller.Role.Includes(state.Operator):
		return &reservation{budget: b, share: &b.writers, caller: caller}
	}
	return &reservation{budget: b, share: &b.viewers, caller: caller}
}

// check returns the error that grow would return now, and reserves nothing.
func (r *reservation) check(bytes int64) error {
	if r == nil {
		return nil
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	return r.refusal(bytes)
}

// grow reserves more. A request that is refused loses what it held in the same step, so that of several which grow
// together one gets through.
func (r *reservation) grow(bytes int64) error {
	if r == nil {
		return nil
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	if err := r.refusal(bytes); err != nil {
		r.add(-r.held)
		return err
	}
	r.add(bytes)
	return nil
}

// shrink gives back all but so many bytes.
func (r *reservation) shrink(keep int64) {
	if r == nil {
		return
	}
	r.endTurn()
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.add(min(0, keep-r.held))
}

func (r *reservation) add(bytes int64) {
	key, callers := r.caller.Key(), r.budget.callers
	r.held += bytes
	r.share.used += bytes
	if callers[key] += bytes; callers[key] == 0 {
		delete(callers, key)
	}
}

// refusal says why the request can't have so many more bytes, and is nil when it can.
func (r *reservation) refusal(bytes int64) error {
	b, wanted := r.budget, r.held+bytes
	others := b.callers[r.caller.Key()] - r.held // held by this caller's other requests
	ofAll, ofShare, ofCaller := b.total, r.share.limit, r.share.limit-r.share.limit/16
	small := r.share.limit / 32
	if wanted > small {
		ofAll, ofShare = forLarge(ofAll), forLarge(ofShare)
		if others > small {
			ofCaller = r.share.limit / 2
		}
	}
	switch {
	case bytes == 0:
		return nil
	case wanted > forLarge(r.share.limit):
		return r.tooLarge(wanted)
	case others+wanted > ofCaller:
		return tryLater(CodeTooMany, busyPause,
			fmt.Sprintf("other requests of %s take %s of the server's memory already", r.caller, mebibytes(others)))
	case wanted > small && r.share == &b.viewers && time.Since(b.writerRefused) < makeWay:
		return tryLater(CodeOverloaded, busyPause, "the server keeps its memory for a request of an operator")
	case r.share.used+bytes > ofShare, b.viewers.used+b.writers.used+bytes > ofAll:
		if r.share == &b.writers && r.share.used+bytes <= ofShare {
			b.writerRefused = time.Now()
		}
		return tryLater(CodeOverloaded, busyPause,
			fmt.Sprintf("the memory that the server has for requests of %s is in use", r.share.name))
	}
	return nil
}

func (r *reservation) tooLarge(wanted int64) error {
	return &wire.Error{
		Code: CodeTooLarge,
		Message: fmt.Sprintf("this request would take %s of the server's memory or more; one of %s may take %s",
			mebibytes(wanted), r.share.name, mebibytes(forLarge(r.share.limit))),
		Detail: []string{"Nothing was changed. If it is meant to be so large, raise request_memory in server.hcl."},
	}
}

// awaitTurn lets a large request wait until few others are being computed. Go's scheduler has no priorities: behind
// many busy goroutines the leader's heartbeats come too late.
func (r *reservation) awaitTurn(ctx context.Context) error {
	if r == nil || r.hasTurn || r.held < largeRequest {
		return nil
	}
	wait, cancel := context.WithTimeoutCause(ctx, turnWait,
		tryLater(CodeOverloaded, busyPause, "the server is busy with other large requests of "+r.share.name))
	defer cancel()
	for earlier := r.enqueue(); earlier != nil; earlier = r.enqueue() {
		select {
		case <-earlier:
		case <-wait.Done():
			return context.Cause(wait)
		}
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

// enqueue makes this the one request of its caller that has or awaits a turn, so that no caller takes them all.
// When there is another, it returns a channel that is closed at its end instead.
func (r *reservation) enqueue() <-chan struct{} {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	earlier := r.budget.computing[r.caller.Key()]
	if earlier == nil {
		r.budget.computing[r.caller.Key()] = make(chan struct{})
	}
	return earlier
}

func (r *reservation) dequeue() {
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	close(r.budget.computing[r.caller.Key()])
	delete(r.budget.computing, r.caller.Key())
}

func (r *reservation) endTurn() {
	if r != nil && r.hasTurn {
		r.hasTurn = false
		<-r.share.turns
		r.dequeue()
	}
}

func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }
