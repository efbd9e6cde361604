package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
)

// ReadOnly is a Record with a fixed state. It permits observing and planning, but no writes.
type ReadOnly struct{ At state.State }

var _ Record = ReadOnly{}

// State returns the state.
func (r ReadOnly) State() state.State { return r.At }

// Propose returns ErrReadOnly.
func (ReadOnly) Propose(context.Context, state.Command) (state.Result, error) {
	return state.Result{}, ErrReadOnly
}

// ProposeAll returns ErrReadOnly.
func (ReadOnly) ProposeAll(context.Context, ...state.Command) ([]state.Result, error) {
	return nil, ErrReadOnly
}

// Changes returns nil, because the state never changes.
func (ReadOnly) Changes() <-chan struct{} { return nil }

// Term returns 0, because this process doesn't lead.
func (ReadOnly) Term() uint64 { return 0 }
