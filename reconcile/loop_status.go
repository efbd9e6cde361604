package reconcile

import "sync"

// loopStatus lets other goroutines wake the loop and watch its state.
type loopStatus struct {
	wakeup chan struct{}

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change
	running bool          // Run is active
	idle    bool          // no operation is running or can be started
	scanned uint64        // index of the state that the loop scanned last
}

func newLoopStatus() *loopStatus {
	return &loopStatus{wakeup: make(chan struct{}, 1), changed: make(chan struct{})}
}

// wake makes the loop scan the record.
func (p *loopStatus) wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// loopState is a snapshot of a loopStatus.
type loopState struct {
	running, idle bool
	scanned       uint64
}

// set publishes the loop's state.
func (p *loopStatus) set(s loopState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running, p.idle, p.scanned = s.running, s.idle, s.scanned
	close(p.changed)
	p.changed = make(chan struct{})
}

// get returns the loop's state and a channel that is closed at the next set.
func (p *loopStatus) get() (loopState, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return loopState{p.running, p.idle, p.scanned}, p.changed
}
