package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// leadership is one uninterrupted period as the leader.
type leadership struct {
	term uint64
	lost chan struct{}
}

// watchLeadership follows raft's leadership notifications. A leadership starts only once all earlier entries are
// applied and, for a member, the record exists.
func (n *Node) watchLeadership() {
	for {
		select {
		case <-n.down:
			n.setLeadership(nil)
			return
		case leads := <-n.notify:
			n.setLeadership(nil)
			if leads {
				n.retryOrStop(n.assumeLeadership)
			}
		case <-n.handoverFailed:
			n.retryOrStop(func() error { return n.await(n.raft.Barrier(0)) })
		}
	}
}

// retryOrStop repeats a leader's write until it succeeds or the leadership ends. If it keeps failing, the node stops.
// Its heartbeats would otherwise keep the other members from electing a leader that can write, and stepping down is not
// enough: hashicorp/raft remembers a handover that hangs in later terms too (its issue 696).
func (n *Node) retryOrStop(write func() error) {
	err := write()
	if n.member == nil {
		return
	}
	deadline := time.Now().Add(3 * n.member.rpcTimeout) // A handover's last call has timed out by then.
	for err != nil {
		select {
		case <-n.down:
			return
		case <-time.After(n.member.commit):
		}
		if n.raft.State() != raft.Leader || len(n.notify) > 0 {
			return
		}
		if time.Now().After(deadline) {
			n.stop(fmt.Errorf("%w: %v; it stops so that another can lead, and may be started again at once",
				ErrCannotLead, err))
			return
		}
		err = write()
	}
}

// assumeLeadership starts a leadership, unless the term must be raised first.
func (n *Node) assumeLeadership() error {
	if err := n.await(n.raft.Barrier(0)); err != nil {
		return err
	}
	term := n.raft.CurrentTerm()
	if st := n.State(); st.Term > term {
		// The record was restored from a cluster with higher terms, which hosts know as epochs.
		err := n.raiseTerm(st.Term)
		if err != nil {
			n.opts.Logger.Warn("raise the term", "above", st.Term, "error", err)
			n.handOverLeadership()
		}
		return err
	}
	if n.member != nil && n.State().Level == 0 {
		if err := n.bootstrapRecord(); err != nil {
			n.opts.Logger.Warn("begin the record", "error", err)
			return err
		}
		if n.raft.CurrentTerm() != term {
			return nil
		}
	}
	n.setLeadership(&leadership{term: term, lost: make(chan struct{})})
	return nil
}

func (n *Node) setLeadership(next *leadership) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leadership != nil {
		close(n.leadership.lost)
	}
	if n.member != nil && (next == nil) != (n.leadership == nil) {
		if next != nil {
			n.opts.Logger.Info("leading", "term", next.term)
		} else {
			n.opts.Logger.Info("leading no more", "term", n.leadership.term)
		}
	}
	n.leadership = next
	close(n.leadershipChanged)
	n.leadershipChanged = make(chan struct{})
}

// Leadership waits until this node leads. It returns the term, which is the epoch for Start, and a channel
// that is closed when that leadership ends. State is then at least as new as every command acknowledged
// before.
func (n *Node) Leadership(ctx context.Context) (term uint64, lost <-chan struct{}, err error) {
	for {
		n.mu.Lock()
		l, changed, failed := n.leadership, n.leadershipChanged, n.err
		n.mu.Unlock()
		if failed != nil {
			return 0, nil, failed
		}
		if l != nil {
			return l.term, l.lost, nil
		}
		select {
		case <-ctx.Done():
			return 0, nil, ctx.Err()
		case <-n.down:
		case <-changed:
		}
	}
}

// awaitElectedTerm is like Leadership, but fails instead of waiting if raft has not elected this node.
func (n *Node) awaitElectedTerm(ctx context.Context) (term uint64, err error) {
	for {
		n.mu.Lock()
		l, changed, failed := n.leadership, n.leadershipChanged, n.err
		n.mu.Unlock()
		switch {
		case failed != nil:
			return 0, failed
		case l != nil:
			return l.term, nil
		case n.raft.State() != raft.Leader:
			return 0, n.explainNotLeader(raft.ErrNotLeader)
		}
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-n.down:
		case <-changed:
		}
	}
}

// Term returns the term that this node leads in, 0 when it doesn't.
func (n *Node) Term() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leadership == nil {
		return 0
	}
	return n.leadership.term
}

// raiseTerm ends the current leadership and makes the next term exceed both above and the current term. The node sends
// itself a vote request for the higher term, marked as a leadership transfer. The request claims an empty log, so raft
// denies the vote but adopts the term.
func (n *Node) raiseTerm(above uint64) error {
	vote := &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.self.ID),
			Addr: n.transport.EncodePeer(n.self.ID, n.self.Address),
		},
		Term: max(above, n.raft.CurrentTerm()) + 1, LeadershipTransfer: true,
	}
	var got raft.RequestVoteResponse
	if err := n.transport.RequestVote(n.self.ID, n.self.Address, vote, &got); err != nil {
		return fmt.Errorf("raise the term to %d: %w", vote.Term, err)
	}
	return nil
}

// awaitRecord waits for leadership and, in a new folder, bootstraps the record.
func (n *Node) awaitRecord(ctx context.Context) error {
	if _, _, err := n.Leadership(ctx); err != nil {
		return err
	}
	st := n.State()
	if st.Level == 0 {
		if !n.opts.Create {
			return fmt.Errorf("%s: %w", n.dir, ErrNoRecord)
		}
		return n.bootstrapRecord()
	}
	if n.opts.Mode != "" && st.Mode != n.opts.Mode {
		return fmt.Errorf("%s: %w: %s, not %s", n.dir, ErrMode, st.Mode, n.opts.Mode)
	}
	return n.raiseLevel(ctx, state.Level)
}

// bootstrapRecord proposes the first command. If two leaders do so, the second is refused harmlessly.
func (n *Node) bootstrapRecord() error {
	mode := n.opts.Mode
	if mode == "" {
		mode = state.Real
	}
	id := n.opts.ID
	if id == "" {
		id = uuid.NewString()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	result, err := n.Propose(ctx, state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: id, Fleet: n.opts.Fleet, Mode: mode, Level: n.supportedLevel(),
	}})
	if err != nil {
		return err
	}
	if result.Refused != nil && n.State().Level == 0 {
		return result.Refused
	}
	return nil
}

// raiseLevel raises the record to level, which all members must support.
func (n *Node) raiseLevel(ctx context.Context, level uint32) error {
	if level <= n.State().Level {
		return nil
	}
	result, err := n.Propose(ctx, state.Command{RaiseLevel: &state.RaiseLevel{Level: level}})
	if err != nil {
		return err
	}
	if result.Refused != nil && n.State().Level < level {
		return result.Refused
	}
	return nil
}

// AwaitFloor waits until there is a record, and the members have raised it to state.Floor. Nothing else can be written
// to it before.
func (n *Node) AwaitFloor(ctx context.Context) error {
	for {
		changes := n.Changes()
		if n.State().Level >= state.Floor {
			return nil
		}
		select {
		case <-changes:
		case <-n.down:
			return n.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// supportedLevel returns the highest state level that this node supports.
func (n *Node) supportedLevel() uint32 {
	if n.member != nil && n.member.level != 0 {
		return n.member.level
	}
	return state.Level
}
