package reconcile

import "sync"

// loopStatus lets other goroutines wake the loop and watch its state.
type loopStatus struct {
	wakeup chan struct{}

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change
	state   loopState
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

// loopState is a snapshot of a loopStatus. It is zero before the loop begins.
type loopState struct {
	ended     bool   // Run has returned
	idle      bool   // Run is active, no operation can be started, and none is running but stored backups
	uploading bool   // stored backups are running
	scanned   uint64 // index of the state that the loop scanned last
}

// set publishes the loop's state.
func (p *loopStatus) set(s loopState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = s
	close(p.changed)
	p.changed = make(chan struct{})
}

// get returns the loop's state and a channel that is closed at the next set.
func (p *loopStatus) get() (loopState, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state, p.changed
}
