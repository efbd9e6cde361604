package apply

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

// ErrControllerGone means that the stream of events ended without a result.
var ErrControllerGone = errors.New("the controller went away before the work was done")

// Submit approves a plan and passes each event to report, until the operations have ended or the plan has proved stale.
// Errors from report are ignored: the work continues even if the terminal is gone.
func Submit(
	ctx context.Context, s *connect.Session, req wire.ApplyRequest, report func(wire.Event) error,
) (Outcome, error) {
	var out Outcome
	err := s.Apply(ctx, req, func(e wire.Event) error {
		switch e.Type {
		case wire.EventStale:
			out.Stale = e.Plan
		case wire.EventSettled:
			out.Result = e.Result
		}
		_ = report(e)
		return nil
	})
	if err == nil && out.Stale == nil && out.Result == nil {
		err = ErrControllerGone
	}
	return out, err
}
