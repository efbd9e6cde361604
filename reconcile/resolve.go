package reconcile

import (
	"context"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// Resolve returns the copies of an instance, and keeps the one that the request names, if any. See package resolve.
func (c *Controller) Resolve(ctx context.Context, req wire.ResolveRequest) (*wire.Copies, error) {
	if err := c.checkLeader(); err != nil {
		return nil, err
	}
	defer c.hosts.Hold()()
	return c.resolver.Resolve(ctx, req)
}

// withResolveAdvice adds the way out to the error of a run that has frozen its instance, or waits for a choice.
func withResolveAdvice(st state.State, op *state.Operation, o operation.Outcome) operation.Outcome {
	waits := o.End == operation.Parked && operation.RemedyOf(o.Err) != ""
	if op.Instance == "" || !o.Frozen && !waits {
		return o
	}
	address := op.Instance
	if now, ok := st.Operations.Get(op.ID); ok { // A block may have been renamed during the run.
		address = now.Instance
	}
	// The cause of an undo is stored, and begins the error of each later run.
	if advice := advise.Resolve(address); !strings.Contains(operation.RevokeReason(op), advice) {
		o.Err = fmt.Errorf("%w; %s", o.Err, advice)
	}
	return o
}
