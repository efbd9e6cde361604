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
}

// connect returns the session. If it has to open one, it calls opened, which may be nil.
func (c *sideSession) connect(ctx context.Context, h *host, opened func()) (*session, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil && c.session.conn.Err() == nil {
		c.idleTimer.Reset(sideSessionIdle)
		return c.session, nil
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err != nil {
		return nil, &rpcconn.NotSentError{Err: err}
	}
	stop := context.AfterFunc(h.background, func() { s.close(errClosed) })
	if c.session = s; opened != nil {
		opened()
	}
	c.idleTimer = time.AfterFunc(sideSessionIdle, func() {
		stop()
		s.close(errClosed)
	})
	return s, nil
}
