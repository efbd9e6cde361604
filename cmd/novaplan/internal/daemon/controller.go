package daemon

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/observe/usage"
)

// errLeadershipChanged cancels calls in flight when this member gains or loses leadership.
var errLeadershipChanged = errors.New("the leader has changed, or none is elected yet: try again")

// role is the raft role for which a controller was created.
type role int

const (
	roleFollower role = iota
	roleLeader
)

// activeController is a controller with its backend, for one period as leader or follower. API calls hold it while they
// run.
type activeController struct {
	*reconcile.Controller
	backend *backend.Backend
	role    role
	life    context.Context
	end     context.CancelCauseFunc
	users   sync.WaitGroup
	sampler atomic.Pointer[usage.Sampler] // nil unless it samples guests

	aborting sync.Once
	aborted  chan struct{} // closed by Abort
}

// Abort asks running operations to end. The controller starts none afterwards.
func (c *activeController) Abort() {
	c.Controller.Abort()
	c.aborting.Do(func() { close(c.aborted) })
}

// controllerSlot holds the active controller, if there is one.
type controllerSlot struct {
	mu      sync.Mutex
	active  *activeController
	changed chan struct{} // closed and replaced whenever active changes
}

func newControllerSlot() *controllerSlot { return &controllerSlot{changed: make(chan struct{})} }

// acquire returns the active controller, or nil, and a context that ends when it is replaced. The caller must call
// done.
func (s *controllerSlot) acquire(ctx context.Context) (active *activeController, during context.Context, done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	active = s.active
	if active == nil {
		return nil, ctx, func() {}
	}
	active.users.Add(1)
	during, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(active.life, func() { cancel(errLeadershipChanged) })
	return active, during, func() {
		stop()
		cancel(nil)
		active.users.Done()
	}
}

// answerMember has the active controller answer the leader's question, if there is one.
func (s *controllerSlot) answerMember(ctx context.Context, question []byte) []byte {
	active, ctx, done := s.acquire(ctx)
	defer done()
	if active == nil {
		return nil
	}
	return active.AnswerMember(ctx, question)
}

// peek returns the active controller without holding it, and a channel that is closed when it is replaced.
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

// replace installs next, which may be nil. It cancels the calls that hold the previous controller, waits for them, and
// closes it.
func (s *controllerSlot) replace(next *activeController) error {
	old := s.swap(next)
	if old == nil {
		return nil
	}
	old.users.Wait()
	return errors.Join(old.Controller.Close(), old.backend.Close())
}

// swap installs next, cancels the calls that hold the previous controller, and returns that.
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
func newActiveController(node *cluster.Node, b *backend.Backend, opts reconcile.Options, role role) *activeController {
	opts.Images, opts.Sizes, opts.Contents, opts.SparseContents = b.Images, b.Sizes, b.FetchDigest, b.FetchSparseDigest
	opts.Backups, opts.Prefetch = b.Backups, b.Prefetch
	opts.Switches, opts.Blocklist, opts.Unseal, opts.HostSecret = b.Switches, b.Blocklist, b.Unseal, b.HostSecret
	s := &activeController{
		Controller: reconcile.New(node, b.Driver, opts), backend: b, role: role, aborted: make(chan struct{}),
	}
	s.life, s.end = context.WithCancelCause(context.Background())
	return s
}
