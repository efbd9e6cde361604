package server

import (
	"context"
	"errors"
	"sync"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/backend"
	"github.com/novaplan/novaplan/reconcile"
)

// errLeadershipChanged ends what is under way when leadership comes or goes.
var errLeadershipChanged = errors.New("another member leads now, or nobody yet: try again")

// role is the raft role for which a controller was created.
type role int

const (
	roleFollower role = iota
	roleLeader
)

// activeController is a controller and its hosts for as long as this member leads, or for as long as it doesn't. Calls
// of the API hold it while they last.
type activeController struct {
	*reconcile.Controller
	backend *backend.Backend
	role    role
	life    context.Context
	end     context.CancelCauseFunc
	users   sync.WaitGroup

	aborting sync.Once
	aborted  chan struct{} // closed when what runs was told to end: the controller starts nothing any more
}

// Abort asks running operations to end. The controller is of no use afterwards.
func (s *activeController) Abort() {
	s.Controller.Abort()
	s.aborting.Do(func() { close(s.aborted) })
}

// controllerSlot is the place of the present one.
type controllerSlot struct {
	mu      sync.Mutex
	active  *activeController
	changed chan struct{} // closed and replaced when now is
}

func newControllerSlot() *controllerSlot { return &controllerSlot{changed: make(chan struct{})} }

// acquire returns the present seat and a context that ends with it; nil when there is none. The caller must
// call done.
func (s *controllerSlot) acquire(ctx context.Context) (held *activeController, during context.Context, done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held = s.active
	if held == nil {
		return nil, ctx, func() {}
	}
	held.users.Add(1)
	during, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(held.life, func() { cancel(errLeadershipChanged) })
	return held, during, func() {
		stop()
		cancel(nil)
		held.users.Done()
	}
}

// peek returns the present seat, which may be gone in a moment, and a channel that is closed then.
func (s *controllerSlot) peek() (*activeController, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.active, s.changed
}

// leading returns the current controller if this member leads, and nil otherwise.
func (s *controllerSlot) leading() *reconcile.Controller {
	if active, _ := s.peek(); active != nil && active.role == roleLeader {
		return active.Controller
	}
	return nil
}

// replace puts another seat, or none, in the present one's place and closes that when nobody holds it
// any more. What holds it is told to end.
func (s *controllerSlot) replace(next *activeController) error {
	old := s.swap(next)
	if old == nil {
		return nil
	}
	old.users.Wait()
	return errors.Join(old.Controller.Close(), old.backend.Close())
}

// swap puts another seat in the present one's place, tells what holds that to end, and returns it.
func (s *controllerSlot) swap(next *activeController) (old *activeController) {
	s.mu.Lock()
	old, s.active = s.active, next
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	if old != nil {
		old.end(errLeadershipChanged)
	}
	return old
}

// newActiveController returns a controller over a node.
func newActiveController(node *cluster.Node, w *backend.Backend, opts reconcile.Options, role role) *activeController {
	opts.Images, opts.Sizes, opts.Contents = w.Images, w.Sizes, w.FetchDigest
	s := &activeController{
		Controller: reconcile.New(node, w.Driver, opts), backend: w, role: role, aborted: make(chan struct{}),
	}
	s.life, s.end = context.WithCancelCause(context.Background())
	return s
}
