package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// Leader returns the leader as far as this member knows, or empty strings if it knows none.
func (n *Node) Leader() (id, address string) {
	a, i := n.raft.LeaderWithID()
	return string(i), string(a)
}

// LastContact is how long ago this member heard from the leader: 0 for the leader itself, -1 when it never did.
func (n *Node) LastContact() time.Duration {
	if n.raft.State() == raft.Leader {
		return 0
	}
	last := n.raft.LastContact()
	if last.IsZero() {
		return -1
	}
	return time.Since(last)
}

// Verify confirms that this node still leads and that State includes every acknowledged command, for a consistent read.
// It takes a round trip to a majority of the members. If the node does not lead, the error matches ErrNotLeader.
func (n *Node) Verify(ctx context.Context) error {
	term, err := n.awaitElectedTerm(ctx) // entries of earlier terms are applied once this returns
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- n.await(n.raft.VerifyLeader()) }()
	select {
	case err = <-done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err != nil {
		return n.translateRaftError(err)
	}
	if n.Term() != term {
		return n.explainNotLeader(raft.ErrLeadershipLost)
	}
	return nil
}

// Members returns all members in the order in which they joined. It uses the results of the last poll; a member that
// has been silent for some seconds is unhealthy.
func (n *Node) Members(context.Context) ([]MemberInfo, error) {
	if err := n.Err(); err != nil {
		return nil, err
	}
	leader, _ := n.Leader()
	var out []MemberInfo
	for _, s := range n.servers() {
		info := MemberInfo{ID: s.ID, Address: s.Address, Voter: s.Voter, Leader: s.ID == leader, Healthy: true}
		if n.member == nil {
			info.Applied, info.Level = n.State().Index, n.supportedLevel()
		} else {
			n.member.fillMemberInfo(&info)
		}
		out = append(out, info)
	}
	return out, nil
}

// fillMemberInfo adds a member's last known status and health to info.
func (m *member) fillMemberInfo(info *MemberInfo) {
	st := status{}
	if info.ID == m.ID {
		st = m.status()
	} else {
		m.mu.Lock()
		p := m.peers[info.Address]
		if p != nil {
			st = p.status
		}
		info.LastContact = -1
		if p != nil && !p.lastSeen.IsZero() {
			info.LastContact = time.Since(p.lastSeen)
		}
		if !m.isReachable(p) {
			info.Healthy, info.Problem = false, "not heard from"
			if p != nil && p.err != nil {
				info.Problem += ": " + p.err.Error()
			}
		}
		m.mu.Unlock()
	}
	info.Applied, info.Version, info.Level, info.Keys = st.Applied, st.Version, st.Level, st.Keys
	info.CertificateInfo, info.Report = st.CertificateInfo, st.Report
	info.ClockProblem, info.Uptime, info.WasStopped = m.readClocks().problemOf(info.ID), st.Uptime, st.Stopping
	switch behind := m.node.raft.LastIndex() - min(st.LastIndex, m.node.raft.LastIndex()); {
	case !info.Healthy:
	case st.Stopping:
		info.Healthy, info.Problem = false, "it was stopped"
	case st.Contact < 0 || st.Contact > m.unhealthyAfter:
		info.Healthy, info.Problem = false, "it doesn't hear a leader"
	case st.LastIndex < m.expectedIndex():
		info.Healthy, info.Problem = false, fmt.Sprintf("it is %d entries behind", behind)
	}
}

// AnnounceStop tells the other members that this one is about to stop on purpose, as for a reboot. It waits for them
// at most until ctx ends.
func (n *Node) AnnounceStop(ctx context.Context) {
	if n.member == nil || n.Err() != nil {
		return
	}
	n.member.isStopping.Store(true)
	var telling sync.WaitGroup
	for _, s := range n.servers() {
		if s.ID != n.member.ID { // One that misses it takes the stop for a failure.
			telling.Go(func() { _, _ = n.member.callAlone(ctx, s, request{Kind: kindStatus}) })
		}
	}
	telling.Wait()
}

// RemoveMember removes a member from the cluster. A reachable member is notified and stops with ErrRemoved; an
// unreachable one asks to rejoin when it returns. If id is the leader, it hands over and returns ErrNotLeader, and the
// caller must ask the next leader.
func (n *Node) RemoveMember(ctx context.Context, id string) error {
	if err := n.checkLeader(); err != nil {
		return err
	}
	if n.member == nil {
		return fmt.Errorf("%w: an embedded record has one member", ErrWrongOwner)
	}
	n.member.configMu.Lock() // keeps the member from rejoining before it is notified
	defer n.member.configMu.Unlock()
	for _, s := range n.servers() {
		if s.ID != id {
			continue
		}
		if id == n.member.ID {
			if err := n.TransferLeadership(ctx, ""); err != nil {
				return fmt.Errorf("no member can take over from %s: %w", id, err)
			}
			return n.explainNotLeader(raft.ErrNotLeader)
		}
		if err := n.awaitContext(ctx, n.raft.RemoveServer(raft.ServerID(id), 0, n.member.rpcTimeout)); err != nil {
			return err
		}
		n.opts.Logger.Info("removed", "member", id, "address", s.Address)
		notifyCtx, cancel := context.WithTimeout(ctx, n.member.rpcTimeout)
		defer cancel()
		if _, err := n.member.callPeer(notifyCtx, s.Address,
			request{Kind: kindRemoved, Group: n.member.group()}); err != nil {
			n.opts.Logger.Info("the removed member can't be told", "member", id, "error", err)
		}
		return nil
	}
	return n.refuseUnknownMember(id)
}

func (n *Node) refuseUnknownMember(id string) error {
	ids := ""
	for _, s := range n.servers() {
		ids += " " + s.ID
	}
	return &state.Refusal{Code: state.Unknown, Message: fmt.Sprintf("there is no member %q; there are:%s", id, ids)}
}

// checkLeader returns an error unless this node believes that it leads.
func (n *Node) checkLeader() error {
	if err := n.Err(); err != nil {
		return err
	}
	if n.raft.State() != raft.Leader {
		return n.explainNotLeader(raft.ErrNotLeader)
	}
	return nil
}

// awaitContext waits for a future or for ctx, and translates raft's errors.
func (n *Node) awaitContext(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- n.await(f) }()
	select {
	case err := <-done:
		if err != nil {
			err = n.translateRaftError(err)
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
