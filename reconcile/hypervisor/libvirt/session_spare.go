package libvirt

import (
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// A modular daemon that has passed a stream on never frees that client, nor its connection to the next daemon, which
// takes 5,000 of them and then hangs. So the streams of volumes go to the storage daemon itself, which SSH
// reaches. On other transports virtproxyd may pass on everything, and the connections for streams are kept for good.

// spareUse says what a spare session is for.
type spareUse int

const (
	forCalls spareUse = iota
	forVolumes
	forTunnels
)

// spareLifetime is how long a connection waits for its next use. Inspections read many headers in a row and creations
// write many config drives, and a login over SSH takes far longer than either.
const spareLifetime = 2 * time.Second

// spareSession is one stay of a session in host.spares.
type spareSession struct {
	*session
	use    spareUse
	beside *session // the shared session of that time; whatever ends it may have broken this one too
}

// withSpareSessionWithin runs fn on a connection that it has to itself.
func (h *host) withSpareSessionWithin(ctx context.Context, limit time.Duration, fn func(s *session) error) error {
	return h.onSpare(ctx, forCalls, func(s *session) error {
		return s.do(ctx, limit, func(*golibvirt.Libvirt) error { return fn(s) })
	})
}

// onSpare lends fn a session. After an error that is closed, because a call or a stream may still be under way.
func (h *host) onSpare(ctx context.Context, use spareUse, fn func(s *session) error) error {
	shared, err := h.supervisor.session(ctx)
	if err != nil {
		return err
	}
	s, err := h.takeSpare(ctx, use, shared)
	if err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	if err := fn(s); err != nil || s.conn.Err() != nil {
		h.dropSpare(s)
		return err
	}
	spare := &spareSession{s, use, shared}
	h.spares.Store(spare, nil)
	if use == forCalls || h.endpoint.Transport == dial.TransportSSH {
		time.AfterFunc(spareLifetime, func() { h.dropIfUnused(spare) })
	}
	return nil
}

func (h *host) takeSpare(ctx context.Context, use spareUse, shared *session) (s *session, err error) {
	for key := range h.spares.Range {
		if spare := key.(*spareSession); spare.beside != shared || spare.conn.Err() != nil {
			h.dropIfUnused(spare)
		} else if spare.use == use {
			if _, unused := h.spares.LoadAndDelete(spare); unused {
				return spare.session, nil
			}
		}
	}
	if use == forVolumes {
		if s, err = openSession(ctx, h.endpoint.Storage(), h.opts); err != nil {
			h.opts.Logger.Debug("the storage driver takes no connection of its own", "error", err)
		}
	}
	if s == nil {
		s, err = openSession(ctx, h.endpoint, h.opts)
	}
	if err == nil {
		h.ownSessions.Store(s, nil)
		go s.endWith(shared)
	}
	return s, err
}

func (h *host) dropSpares(use spareUse) {
	for key := range h.spares.Range {
		if spare := key.(*spareSession); spare.use == use {
			h.dropIfUnused(spare)
		}
	}
}

func (h *host) dropIfUnused(spare *spareSession) {
	if _, unused := h.spares.LoadAndDelete(spare); unused {
		h.dropSpare(spare.session)
	}
}

func (h *host) dropSpare(s *session) {
	s.close(errClosed)
	h.ownSessions.Delete(s)
}
