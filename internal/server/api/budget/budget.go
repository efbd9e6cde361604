package budget

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// DefaultBytes is the default size of a budget. A viewer's share of it can plan 100,000 instances.
const DefaultBytes = 4 << 30

const (
	// largeRequest is the cost in bytes from which a request keeps a processor busy long enough to delay heartbeats.
	largeRequest     = 16 << 20
	turnWait         = 30 * time.Second // longest wait for a turn
	busyPause        = 2 * time.Second  // the Retry-After that a refused caller gets
	operatorPriority = 15 * time.Second // how long memory is kept free for a refused operator's retry
)

// Budget shares memory and processors among the requests in flight. A request never waits for memory, because two
// requests that each hold a part and wait for more would deadlock. It is safe for concurrent use.
type Budget struct {
	total int64

	mu               sync.Mutex
	viewers, writers share
	callers          map[string]int64         // bytes held, by auth.Caller.Account
	computing        map[string]chan struct{} // by caller that has or awaits a turn; closed when the turn ends
	open             map[string]int           // requests in flight, by the account of a stack
	writerRefused    time.Time                // when an operator was last refused because viewers held the memory
}

// share is the part of a budget that callers of some roles may use.
type share struct {
	name        string
	limit, used int64
	turns       chan struct{} // has an element for each large request that is being computed
}

// New returns a budget of total bytes. Viewers get at most half, so that they can't starve operators.
func New(total int64) *Budget {
	turns := max(2, runtime.GOMAXPROCS(0)/3) // both shares together leave a third of the processors free
	return &Budget{
		total:   total,
		viewers: share{name: "viewers", limit: total / 2, turns: make(chan struct{}, turns)},
		writers: share{name: "operators and admins", limit: total, turns: make(chan struct{}, turns)},
		callers: map[string]int64{}, computing: map[string]chan struct{}{}, open: map[string]int{},
	}
}

// InUse returns how many bytes are reserved by all requests together.
func (b *Budget) InUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.viewers.used + b.writers.used
}

// limitForLarge returns how much of a limit large requests may fill. The rest is kept for small ones, such as the
// request that revokes a careless client's token.
func limitForLarge(limit int64) int64 { return limit - limit/8 }

// Reservation is the part of a budget that one request holds. It is used by one goroutine. A nil Reservation has no
// limits; in-process callers get one.
type Reservation struct {
	budget  *Budget
	share   *share
	caller  auth.Caller
	held    int64
	queued  bool // it is the one request of its account that has or awaits a turn
	hasTurn bool
}

// Reserve returns an empty reservation for a request of the caller. It must be released when the request ends.
func (b *Budget) Reserve(caller auth.Caller) *Reservation {
	switch {
	case caller.Kind == auth.Local:
		return nil
	case caller.Role.Includes(state.Operator):
		return &Reservation{budget: b, share: &b.writers, caller: caller}
	}
	return &Reservation{budget: b, share: &b.viewers, caller: caller}
}

// Held returns how many bytes are reserved.
func (r *Reservation) Held() int64 {
	if r == nil {
		return 0
	}
	return r.held
}

// Check returns the error that Grow would return now, without reserving anything.
func (r *Reservation) Check(bytes int64) error {
	if r == nil {
		return nil
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	return r.checkLimits(bytes)
}

// Grow reserves more bytes. A refused request loses its whole reservation in the same step, so that one of several
// competing requests gets through.
func (r *Reservation) Grow(bytes int64) error {
	if r == nil {
		return nil
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	if err := r.checkLimits(bytes); err != nil {
		r.add(-r.held)
		return err
	}
	r.add(bytes)
	return nil
}

// ShrinkTo returns the memory that the request holds beyond bytes.
func (r *Reservation) ShrinkTo(bytes int64) {
	if r == nil {
		return
	}
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.add(min(0, bytes-r.held))
}

// Release ends the request's turn and returns all its memory to the budget.
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	r.EndTurn()
	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.add(-r.held)
}

func (r *Reservation) add(bytes int64) {
	key, callers := r.caller.Account(), r.budget.callers
	r.held += bytes
	r.share.used += bytes
	callers[key] += bytes
	if callers[key] == 0 {
		delete(callers, key)
	}
}

// checkLimits returns an error if the reservation can't grow by bytes. The budget must be locked.
func (r *Reservation) checkLimits(bytes int64) error {
	b, wanted := r.budget, r.held+bytes
	others := b.callers[r.caller.Account()] - r.held // held by this caller's other requests
	ofAll, ofShare, ofCaller := b.total, r.share.limit, r.share.limit-r.share.limit/16
	small := r.share.limit / 32
	if wanted > small {
		ofAll, ofShare = limitForLarge(ofAll), limitForLarge(ofShare)
		if others > small {
			ofCaller = r.share.limit / 2
		}
	}
	if r.caller.Tenant != "" {
		ofCaller = min(ofCaller, r.limit())
	}
	switch {
	case bytes == 0:
		return nil
	case wanted > limitForLarge(r.limit()):
		return r.tooLargeError(wanted)
	case others+wanted > ofCaller:
		return problem.TryLater(wire.CodeTooMany, busyPause,
			fmt.Sprintf("other requests of %s take %s of the server's memory already", r.caller, mebibytes(others)))
	case wanted > small && r.share == &b.viewers && time.Since(b.writerRefused) < operatorPriority:
		return problem.TryLater(wire.CodeOverloaded, busyPause,
			"the server keeps its memory for a request of an operator")
	case r.share.used+bytes > ofShare, b.viewers.used+b.writers.used+bytes > ofAll:
		if r.share == &b.writers && r.share.used+bytes <= ofShare {
			b.writerRefused = time.Now()
		}
		return problem.TryLater(wire.CodeOverloaded, busyPause,
			fmt.Sprintf("the memory that the server has for requests of %s is in use", r.share.name))
	}
	return nil
}

func (r *Reservation) tooLargeError(wanted int64) error {
	whose := r.share.name
	if r.caller.Tenant != "" {
		whose = "a stack"
	}
	return &wire.Error{
		Code: wire.CodeTooLarge,
		Message: fmt.Sprintf("this request would take %s of the server's memory or more; one of %s may take %s",
			mebibytes(wanted), whose, mebibytes(limitForLarge(r.limit()))),
		Detail: []string{"Nothing was changed. If it is meant to be so large, raise request_memory in server.hcl."},
	}
}

func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }
