package task

import (
	"errors"
	"strings"
	"sync"
	"time"
)

// A task is failing after so many failures in a row, if the first is so long ago.
const (
	failuresInARow = 3
	failingFor     = 30 * time.Second
)

const (
	// patience is how long a round may go without progress. No single call to a host or a disk takes that long.
	patience = 30 * time.Minute
	// steadyAfter is how long a vital loop must last until its earlier ends no longer count.
	steadyAfter = time.Minute
	maxError    = 500 // bytes
)

// Status says how a task fares.
type Status struct {
	Name, About, Advice string
	Every               time.Duration

	LoopBegan   time.Time // zero unless its loop is running
	RoundBegan  time.Time // zero unless a round is running
	LastSuccess time.Time
	LastError   string // stays after a success
	LastErrorAt time.Time
	Failures    int  // in a row
	IsPostponed bool // the last round ended with LastError, but see Postpone

	IsFailing bool // it keeps failing or hangs, and nothing else tells users so
	IsHanging bool
}

type entry struct {
	turn   chan struct{} // full during a round of a pass
	queued chan struct{} // full while a pass waits for the turn

	mu           sync.Mutex
	status       Status
	hasOwnAlert  bool
	isListed     bool
	progressed   time.Time // zero in a round that watches its own progress
	failingSince time.Time
	crashed      time.Time // when its vital loop last ended unasked
	isDead       bool      // its loop has failed, and nothing starts it again
}

// note takes the result of a round. The caller holds e.mu.
func (e *entry) note(err error) {
	s, now := &e.status, time.Now()
	_, s.IsPostponed = errors.AsType[postponed](err)
	if err == nil {
		s.LastSuccess, s.Failures = now, 0
		return
	}
	s.LastError, s.LastErrorAt = strings.ReplaceAll(err.Error(), "\n", "; "), now
	if len(s.LastError) > maxError {
		s.LastError = strings.ToValidUTF8(s.LastError[:maxError], "") + "..."
	}
	if s.IsPostponed {
		s.Failures = 0
		return
	}
	if s.Failures == 0 {
		e.failingSince = now
	}
	s.Failures++
}

// forgetOldCrashes ends a series of crashes once the last is long ago. The caller holds e.mu.
func (e *entry) forgetOldCrashes() {
	if !e.crashed.IsZero() && time.Since(e.crashed) > steadyAfter {
		e.crashed, e.status.Failures = time.Time{}, 0
	}
}

// read returns the status, and whether the table lists it. A loop that has just crashed stays listed, since it is about
// to be started again.
func (e *entry) read() (s Status, isListed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetOldCrashes()
	s = e.status
	s.IsHanging = !s.RoundBegan.IsZero() && !e.progressed.IsZero() && time.Since(e.progressed) > patience
	keepsFailing := s.Failures >= failuresInARow && time.Since(e.failingSince) >= failingFor
	s.IsFailing = s.IsHanging || e.isDead || keepsFailing && !e.hasOwnAlert
	return s, e.isListed || !e.crashed.IsZero()
}
