package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// maxEntry is the largest log entry: a larger one delays heartbeats.
const maxEntry = 512 << 10

// Propose appends a command to the log and returns its result, which may be a refusal, once it is durable and applied.
// A command that not every member knows gets a state.LevelError. After any other error,
// including one from ctx, the outcome is unknown and the caller must check State.
func (n *Node) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	results, err := n.ProposeAll(ctx, c)
	if err != nil {
		return state.Result{}, err
	}
	return results[0], nil
}

// ProposeAll is Propose for several commands in order, which share disk writes. Each is applied or refused on its own.
func (n *Node) ProposeAll(ctx context.Context, commands ...state.Command) (_ []state.Result, err error) {
	if problem := n.ClockProblem(); problem != "" {
		return nil, fmt.Errorf("%w: it writes nothing, because %s", ErrNotLeader, problem)
	}
	for i := range commands {
		if err := n.State().CheckCommand(&commands[i]); err != nil {
			return nil, err
		}
	}
	at, stepped := n.clock.read()
	stepped = stepped || n.hasStartedAfterStep(at)
	defer func() {
		if stepped && err != nil {
			n.clock.repeatStep()
		}
	}()
	entries, err := encodeEntries(commands, at, stepped)
	if err != nil {
		return nil, err
	}
	if err := n.Err(); err != nil {
		return nil, err
	}
	p := n.submit(entries)
	select {
	case <-p.done:
		return p.results, p.err
	case <-ctx.Done():
		return nil, inDoubt(ctx.Err())
	}
}

// inDoubt returns the error for entries that are in the log, and that this or another leader may still commit.
func inDoubt(err error) error {
	return fmt.Errorf("%w; it is unknown whether the change was recorded", err)
}

// awaitResults waits until entries are applied. It stops at the first error.
func (n *Node) awaitResults(futures []raft.ApplyFuture) ([]state.Result, error) {
	results := make([]state.Result, len(futures))
	for i, f := range futures {
		if err := n.await(f); errors.Is(err, raft.ErrLeadershipLost) {
			return nil, inDoubt(n.translateRaftError(err))
		} else if err != nil {
			return nil, n.translateRaftError(err)
		}
		switch r := f.Response().(type) {
		case state.Result:
			results[i] = r
		case error:
			return nil, r
		}
	}
	return results, nil
}

// translateRaftError converts an error from raft into one of this package.
func (n *Node) translateRaftError(err error) error {
	if failed := n.Err(); failed != nil {
		return failed
	}
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost),
		errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrAbortedByRestore):
		return n.explainNotLeader(err)
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrClosed
	}
	return err
}

// explainNotLeader returns an ErrNotLeader that names the leader or explains why there is none.
func (n *Node) explainNotLeader(cause error) error {
	id, address := n.Leader()
	switch {
	case n.member == nil || id == string(n.self.ID):
		return fmt.Errorf("%w: %w", ErrNotLeader, cause)
	case id == "":
		return &noLeaderError{reason: n.member.explainNoLeader()}
	}
	return fmt.Errorf("%w: %s at %s: %w", ErrNotLeader, id, address, cause)
}

// Wait returns when the record is at least as new as index, which a Result names.
func (n *Node) Wait(ctx context.Context, index uint64) error {
	return n.wait(ctx, index, n.down, n.Err)
}

func (r *record) wait(ctx context.Context, index uint64, down <-chan struct{}, cause func() error) error {
	for {
		changes := r.Changes()
		if r.State().Index >= index {
			return nil
		}
		select {
		case <-changes:
		case <-down:
			return cause()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
