package libvirt

import (
	"context"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// sideSessionIdle is how long a side session stays open after its last use. It outlasts a sampler's longest interval.
const sideSessionIdle = 150 * time.Second

// sideSession is a connection for queries that a guest can make hang, so that the shared one never suffers from them.
type sideSession struct {
	mu        sync.Mutex
	session   *session
	idleTimer *time.Timer // closes the session
	busyUntil time.Time   // see connectBeside
}

// connect returns the session. If it has to open one, it calls opened, which may be nil.
func (c *sideSession) connect(ctx context.Context, h *host, opened func()) (*session, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil && c.session.conn.Err() == nil {
		c.idleTimer.Reset(sideSessionIdle + max(0, time.Until(c.busyUntil)))
		return c.session, nil
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err != nil {
		return nil, &rpcconn.NotSentError{Err: err}
	}
	stop := context.AfterFunc(h.background, func() { s.close(errClosed) })
	c.session = s
	if opened != nil {
		opened()
	}
	c.idleTimer = time.AfterFunc(sideSessionIdle, func() {
		stop()
		s.close(errClosed)
	})
	return s, nil
}

// connectBeside is connect for a call that may take up to limit. The session ends when the shared one does.
func (c *sideSession) connectBeside(ctx context.Context, h *host, limit time.Duration) (*session, error) {
	shared, err := h.supervisor.session(ctx)
	if err != nil {
		return nil, err
	}
	s, err := c.connect(ctx, h, func() { go c.session.endWith(shared) })
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busyUntil = time.Now().Add(max(limit, time.Until(c.busyUntil)))
	c.idleTimer.Reset(sideSessionIdle + time.Until(c.busyUntil))
	return s, nil
}

// endWith closes a session that has no heartbeat when the shared one breaks, or one that replaces that.
func (s *session) endWith(shared *session) {
	for {
		select {
		case <-shared.replaced:
		case <-shared.done():
			if !shared.isReplaced() {
				s.close(shared.conn.Err())
				return
			}
		case <-s.done():
			return
		}
		shared = shared.successor
	}
}
