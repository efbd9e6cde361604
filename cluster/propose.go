package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// maxEntry is the largest log entry: a larger one delays heartbeats.
const maxEntry = 512 << 10

// Propose appends a command to the log and returns its result, which may be a refusal, once it is durable and applied.
// After any error, including one from ctx, the outcome is unknown and the caller must check State.
func (n *Node) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	results, err := n.ProposeAll(ctx, c)
	if err != nil {
		return state.Result{}, err
	}
	return results[0], nil
}

// ProposeAll is Propose for several commands in order, which share disk writes. Each is applied or refused on its own.
func (n *Node) ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	entries, err := n.clock.encode(commands)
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
		return nil, ctx.Err()
	}
}

// awaitResults waits until entries are applied. It stops at the first error.
func (n *Node) awaitResults(futures []raft.ApplyFuture) ([]state.Result, error) {
	results := make([]state.Result, len(futures))
	for i, f := range futures {
		if err := n.await(f); err != nil {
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

// clock timestamps entries and detects when the wall clock steps away from the monotonic one.
type clock struct {
	now  func() time.Time
	mu   sync.Mutex
	last time.Time
}

// encode turns commands into timestamped log entries.
func (c *clock) encode(commands []state.Command) ([][]byte, error) {
	at, stepped := c.read()
	entries := make([][]byte, len(commands))
	for i, command := range commands {
		data, err := state.EncodeCommand(state.Entry{At: at, ClockStepped: stepped && i == 0, Command: command})
		if err != nil {
			return nil, err
		}
		if len(data) > maxEntry {
			return nil, fmt.Errorf("%w: %d bytes, the most is %d", ErrTooLarge, len(data), maxEntry)
		}
		entries[i] = data
	}
	return entries, nil
}

func (c *clock) read() (now time.Time, stepped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now = c.now()
	if !c.last.IsZero() {
		stepped = clocksDiverged(now.Round(0).Sub(c.last.Round(0)), now.Sub(c.last))
	}
	c.last = now
	return now, stepped
}

// clocksDiverged reports whether two measurements of one interval differ by more than state.MaxClockJump.
func clocksDiverged(wall, monotonic time.Duration) bool {
	return (wall - monotonic).Abs() > state.MaxClockJump
}
