package api

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// stillIn returns why a caller isn't let in, or is told no more: the token or certificate that they came with was
// revoked, or the token has expired. A leader asks before it answers, because who let the caller in may be a member
// that hasn't heard of that yet. Streams, consoles and questions that wait ask again whenever the record has changed,
// and now and then.
func stillIn(caller auth.Caller, st state.State) error {
	switch token, known := st.Tokens.Get(caller.ID); {
	case caller.Kind == auth.ByToken && !(known && token.Live(st.Time, time.Now())):
		return &wire.Error{
			Code: CodeUnauthorized, Message: "this token doesn't let anybody in any more",
			Detail: []string{"It was revoked, or has expired."},
		}
	case caller.Kind != auth.ByToken && caller.Revocable() && st.CertificateRevoked(caller.ID):
		return &wire.Error{
			Code: CodeUnauthorized, Message: "this certificate doesn't let anybody in any more",
			Detail: []string{"It was revoked."},
		}
	}
	return nil
}

// whileIn returns a context that ends when the caller is let in no more, or with end.
func (h *Handler) whileIn(ctx context.Context) (during context.Context, end context.CancelFunc) {
	during, end = context.WithCancel(ctx)
	caller := callOf(ctx).caller
	if !caller.Revocable() {
		return during, end
	}
	go func() {
		defer end()
		beat := time.NewTicker(keepAlive)
		defer beat.Stop()
		for {
			changes := h.changes() // before State: no change is missed
			if stillIn(caller, h.Planner.State()) != nil {
				return
			}
			select {
			case <-changes:
			case <-beat.C:
			case <-during.Done():
				return
			}
		}
	}()
	return during, end
}
