package libvirt

import (
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// spareLifetime is how long a connection waits for the next short stream. Inspections read many headers in a row and
// creations write many config drives, and a login over SSH takes far longer than either.
const spareLifetime = 2 * time.Second

// spareSession is one stay of a session in host.spares.
type spareSession struct {
	*session
	beside *session // the shared session of that time; whatever ends it may have broken this one too
}

// withSpareSession runs fn, whose streams take no longer than a call, on a connection that it has to itself.
func (h *host) withSpareSession(ctx context.Context, fn func(s *session) error) error {
	return h.withSpareSessionWithin(ctx, h.opts.MeasureTimeout, fn)
}

func (h *host) withSpareSessionWithin(ctx context.Context, limit time.Duration, fn func(s *session) error) error {
	shared, err := h.supervisor.session(ctx)
	if err != nil {
		return err
	}
	s, err := h.takeSpare(ctx, shared)
	if err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	if err := s.do(ctx, limit, func(*golibvirt.Libvirt) error { return fn(s) }); err != nil {
		h.dropSpare(s)
		return err
	}
	spare := &spareSession{s, shared}
	h.spares.Store(spare, nil)
	time.AfterFunc(spareLifetime, func() {
		if _, unused := h.spares.LoadAndDelete(spare); unused {
			h.dropSpare(s)
		}
	})
	return nil
}

func (h *host) takeSpare(ctx context.Context, shared *session) (*session, error) {
	for key := range h.spares.Range {
		if spare := key.(*spareSession); spare.beside == shared && spare.conn.Err() == nil {
			if _, unused := h.spares.LoadAndDelete(spare); unused {
				return spare.session, nil
			}
		}
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err == nil {
		h.ownSessions.Store(s, nil)
		go s.endWith(shared)
	}
	return s, err
}

func (h *host) dropSpare(s *session) {
	s.close(errClosed)
	h.ownSessions.Delete(s)
}
