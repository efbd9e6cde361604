package api

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// checkCredentials returns an error if the caller's session or token has ended, or the certificate was revoked. The
// leader checks every request, because the member that authenticated it may not know of the revocation yet. Streams,
// consoles and blocking reads check again when the record changes, and periodically.
func checkCredentials(caller auth.Caller, st state.State) error {
	if caller.Session != "" {
		if _, live := st.LiveSession(caller.Session, time.Now()); !live {
			return loginError(auth.ErrSession)
		}
	}
	switch token, known := st.Tokens.Get(caller.ID); {
	case caller.Kind == auth.ByToken && !(known && token.Live(st.Time, time.Now())):
		return &wire.Error{
			Code: wire.CodeUnauthorized, Message: "this token is no longer valid",
			Detail: []string{"It was revoked, or has expired."},
		}
	case caller.Kind != auth.ByToken && caller.Revocable() && st.CertificateRevoked(caller.ID):
		return &wire.Error{
			Code: wire.CodeUnauthorized, Message: "this certificate is no longer valid",
			Detail: []string{"It was revoked."},
		}
	}
	return nil
}

// watchCredentials returns a context that is cancelled by end, or when the caller's credentials become invalid. Its
// cause then says why they are.
func (h *Handler) watchCredentials(ctx context.Context) (during context.Context, end context.CancelFunc) {
	during, cancel := context.WithCancelCause(ctx)
	end = func() { cancel(nil) }
	caller := callOf(ctx).caller
	if !caller.Revocable() {
		return during, end
	}
	go func() {
		beat := time.NewTicker(sseKeepAlive)
		defer beat.Stop()
		for {
			changes := h.recordChanges() // before State, so that no change is missed
			if err := checkCredentials(caller, h.Planner.State()); err != nil {
				cancel(err)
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
