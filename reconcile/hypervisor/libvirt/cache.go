package libvirt

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// cached holds the last answer to a read; see hypervisor.WithMaxAge.
type cached[T any] struct{ last atomic.Pointer[cacheEntry[T]] }

type cacheEntry[T any] struct {
	value   T
	readAt  time.Time
	session *session // The host may have rebooted between two sessions, or be another machine.
}

// get returns the last answer if ctx allows its age, and otherwise calls read. Callers must not modify the answer.
func (c *cached[T]) get(ctx context.Context, h *host, read func(context.Context) (T, error)) (value T, err error) {
	s, err := h.supervisor.session(ctx)
	if err != nil {
		return value, err
	}
	if last := c.last.Load(); last != nil && last.session == s && time.Since(last.readAt) < hypervisor.MaxAge(ctx) {
		return last.value, nil
	}
	begun := time.Now()
	if value, err = read(ctx); err == nil {
		c.last.Store(&cacheEntry[T]{value, begun, s})
	}
	return value, err
}
