package api

import (
	"slices"
	"sync"
	"time"
)

// presenceLinger is how long a visit outlasts its last connection, so that a reconnection continues it.
const presenceLinger = 2 * time.Minute

// consoleKey identifies one console of an instance.
type consoleKey struct{ Address, Kind string }

// consoleUser identifies one client. Its connections to a console, such as the channels of SPICE, are one visit.
type consoleUser struct {
	Name   string // of the authenticated caller
	Window string // chosen by the client, to distinguish one caller's windows; may be empty
}

// presenceStatus describes a console from the point of view of one visitor.
type presenceStatus struct {
	Others    []string // the sorted, distinct names of the other connected visitors; never nil
	Connected bool     // the visitor has a connection
	Announced bool     // Announce has been called during this visit
	Err       error    // ended the visitor's latest connection
}

type consoleVisit struct {
	connections int
	announced   bool
	err         error
	usedAt      time.Time
}

func (v *consoleVisit) hasEnded(now time.Time) bool {
	return v.connections == 0 && now.Sub(v.usedAt) > presenceLinger
}

// presenceTracker tracks who has which console open. All consoles pass through the leader, so it knows every user. The
// zero value is ready, and it is safe for concurrent use.
type presenceTracker struct {
	mu      sync.Mutex
	visits  map[consoleKey]map[consoleUser]*consoleVisit
	sockets map[string]int // the number of open ones, by session
}

// AddSocket counts a socket of a session until remove is called, unless the session has reached the limit.
func (t *presenceTracker) AddSocket(session string, limit int) (remove func(), ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sockets[session] >= limit {
		return nil, false
	}
	if t.sockets == nil {
		t.sockets = map[string]int{}
	}
	t.sockets[session]++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.sockets[session]--
		if t.sockets[session] == 0 {
			delete(t.sockets, session)
		}
	}, true
}

// Join counts a connection until leave is called, once, with the error that ended it.
func (t *presenceTracker) Join(c consoleKey, v consoleUser) (leave func(error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := t.touch(c, v)
	current.connections++
	current.err = nil
	return func(err error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		current.connections--
		current.err, current.usedAt = err, time.Now()
	}
}

// Announce returns true the first time that it is called during a visit.
func (t *presenceTracker) Announce(c consoleKey, v consoleUser) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := t.touch(c, v)
	first := !current.announced
	current.announced = true
	return first
}

// Status describes a console to a visitor. For the zero consoleUser, all users are others.
func (t *presenceTracker) Status(c consoleKey, v consoleUser) presenceStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := presenceStatus{Others: []string{}}
	for visitor, current := range t.visits[c] {
		if visitor == v {
			s.Connected, s.Err = current.connections > 0, current.err
			s.Announced = current.announced && !current.hasEnded(time.Now())
		} else if current.connections > 0 {
			s.Others = append(s.Others, visitor.Name)
		}
	}
	slices.Sort(s.Others)
	s.Others = slices.Compact(s.Others)
	return s
}

// touch continues or begins a visit.
func (t *presenceTracker) touch(c consoleKey, v consoleUser) *consoleVisit {
	now := time.Now()
	t.forgetEnded(now)
	if t.visits == nil {
		t.visits = map[consoleKey]map[consoleUser]*consoleVisit{}
	}
	if t.visits[c] == nil {
		t.visits[c] = map[consoleUser]*consoleVisit{}
	}
	if t.visits[c][v] == nil {
		t.visits[c][v] = &consoleVisit{}
	}
	t.visits[c][v].usedAt = now
	return t.visits[c][v]
}

func (t *presenceTracker) forgetEnded(now time.Time) {
	for c, visits := range t.visits {
		for v, current := range visits {
			if current.hasEnded(now) {
				delete(visits, v)
			}
		}
		if len(visits) == 0 {
			delete(t.visits, c)
		}
	}
}
