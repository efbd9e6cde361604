// Package presence tracks who has which console open. All consoles pass through the leader, so its Tracker knows every
// user. Begin at Tracker.Join.
package presence

import (
	"slices"
	"sync"
	"time"
)

// linger is how long a visit outlasts its last connection, so that a reconnection continues it.
const linger = 2 * time.Minute

// Console identifies one console of an instance.
type Console struct{ Address, Kind string }

// Visitor identifies one client. Its connections to a console, such as the channels of SPICE, are one visit.
type Visitor struct {
	Name   string // of the authenticated caller
	Window string // chosen by the client, to distinguish those of one caller; may be empty
}

// Status describes a console from the point of view of one visitor.
type Status struct {
	Others    []string // the sorted, distinct names of the other connected visitors; never nil
	Connected bool     // the visitor has a connection
	Announced bool     // Announce has been called during this visit
	Err       error    // ended the visitor's latest connection
}

type visit struct {
	connections int
	announced   bool
	err         error
	usedAt      time.Time
}

func (v *visit) hasEnded(now time.Time) bool { return v.connections == 0 && now.Sub(v.usedAt) > linger }

// Tracker holds the visits. The zero value is ready, and it is safe for concurrent use.
type Tracker struct {
	mu      sync.Mutex
	visits  map[Console]map[Visitor]*visit
	sockets map[string]int // the number of open ones, by session
}

// AddSocket counts a socket of a session until remove is called, unless the session has reached the limit.
func (t *Tracker) AddSocket(session string, limit int) (remove func(), ok bool) {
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
		if t.sockets[session]--; t.sockets[session] == 0 {
			delete(t.sockets, session)
		}
	}, true
}

// Join counts a connection until leave is called, once, with the error that ended it.
func (t *Tracker) Join(c Console, v Visitor) (leave func(error)) {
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
func (t *Tracker) Announce(c Console, v Visitor) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := t.touch(c, v)
	first := !current.announced
	current.announced = true
	return first
}

// Status describes a console to a visitor. For the zero Visitor, all users are others.
func (t *Tracker) Status(c Console, v Visitor) Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Status{Others: []string{}}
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
func (t *Tracker) touch(c Console, v Visitor) *visit {
	now := time.Now()
	t.forgetEnded(now)
	if t.visits == nil {
		t.visits = map[Console]map[Visitor]*visit{}
	}
	if t.visits[c] == nil {
		t.visits[c] = map[Visitor]*visit{}
	}
	if t.visits[c][v] == nil {
		t.visits[c][v] = &visit{}
	}
	t.visits[c][v].usedAt = now
	return t.visits[c][v]
}

func (t *Tracker) forgetEnded(now time.Time) {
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
