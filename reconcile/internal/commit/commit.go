// Package commit writes commands to the record on behalf of package reconcile and the packages below it. [One] and
// [All] turn the record's refusals into errors, and [Notes] writes sentences to the history.
package commit

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// Errors for work that may not be committed. Package reconcile exports them.
var (
	// ErrNotLeader means that this process doesn't lead, or no longer leads in the same term.
	ErrNotLeader = errors.New("not the leader")
	// ErrBlocked means that a plan has an error that prevents approving any part of it.
	ErrBlocked = errors.New("the plan can't be approved, even in part")
)

// ByController is the author of the commands that no user asked for.
const ByController = state.ByController

// Record is the replicated record. After an error from a proposal it is unknown whether it was committed.
type Record interface {
	State() state.State
	Propose(ctx context.Context, command state.Command) (state.Result, error)
	ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error)
}

// One proposes a command. It returns a refusal as an error.
func One(ctx context.Context, rec Record, command state.Command) error {
	result, err := rec.Propose(ctx, command)
	if err != nil {
		return err
	}
	if result.Refused != nil {
		return result.Refused
	}
	return nil
}

// batchSize is the number of commands that All proposes at once.
const batchSize = 256

// All proposes commands in order, in batches. It stops after the first batch with a refusal, and returns that refusal.
func All(ctx context.Context, rec Record, commands []state.Command) error {
	for batch := range slices.Chunk(commands, batchSize) {
		results, err := rec.ProposeAll(ctx, batch...)
		if err != nil {
			return err
		}
		for _, r := range results {
			if r.Refused != nil {
				return r.Refused
			}
		}
	}
	return nil
}

// RefusalOf returns the refusal that err wraps, or nil.
func RefusalOf(err error) *state.Refusal {
	if refused, ok := errors.AsType[*state.Refusal](err); ok {
		return refused
	}
	return nil
}
