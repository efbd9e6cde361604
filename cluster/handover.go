package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// TransferLeadership makes the voter id the leader, or if id is "" an up-to-date voter that answers; see
// Membership.Prefer. A nil result means that the target has started an election that it will win.
func (n *Node) TransferLeadership(ctx context.Context, id string) error {
	if err := n.checkLeader(); err != nil || id == string(n.self.ID) {
		return err
	}
	var voters []server
	for _, s := range n.servers() {
		switch {
		case s.ID == id && !s.Voter:
			return &state.Refusal{Code: state.WrongPhase, Message: fmt.Sprintf("member %q doesn't vote yet", id)}
		case s.ID == id, id == "" && s.Voter && s.ID != string(n.self.ID):
			voters = append(voters, s)
		}
	}
	switch {
	case len(voters) > 0:
	case id != "":
		return n.refuseUnknownMember(id)
	default:
		return &state.Refusal{Code: state.WrongPhase, Message: "there is no other member that votes"}
	}
	successor, err := n.member.chooseSuccessor(ctx, voters)
	if err != nil {
		return &state.Refusal{Code: state.WrongPhase, Message: fmt.Sprintf(
			"%s stays the leader, because %v; `novaplan operator raft list` shows the members", n.self.ID, err)}
	}
	if err := n.transferTo(ctx, successor); err != nil {
		return fmt.Errorf("member %q wasn't seen to take over: %w; `novaplan operator raft list` shows who leads now",
			successor.ID, err)
	}
	return nil
}

// transferTo hands leadership to a voter. Raft refuses all writes meanwhile.
func (n *Node) transferTo(ctx context.Context, s server) error {
	err := n.awaitContext(ctx, n.raft.LeadershipTransferToServer(raft.ServerID(s.ID), raft.ServerAddress(s.Address)))
	if err != nil {
		select {
		case n.handoverFailed <- struct{}{}:
		default:
		}
	}
	return err
}

// chooseSuccessor is findSuccessor, first among the preferred voters.
func (m *member) chooseSuccessor(ctx context.Context, voters []server) (server, error) {
	if m.Prefer == nil {
		return m.findSuccessor(ctx, voters)
	}
	known, _ := m.node.Members(ctx) // It fails only if the node is down.
	ids := m.Prefer(known)
	preferred := slices.DeleteFunc(slices.Clone(voters), func(s server) bool { return !slices.Contains(ids, s.ID) })
	if len(preferred) > 0 && len(preferred) < len(voters) {
		ctx, cancel := context.WithTimeout(ctx, m.pollInterval/2) // The others need time too.
		defer cancel()
		if s, err := m.findSuccessor(ctx, preferred); err == nil {
			return s, nil
		}
	}
	return m.findSuccessor(ctx, voters)
}

// findSuccessor returns the first of the voters that answers, isn't far behind and knows the time. The last poll may
// be too old for that, and a handover to a member that hangs can block writes for good.
func (m *member) findSuccessor(ctx context.Context, voters []server) (server, error) {
	ctx, cancel := context.WithTimeout(ctx, m.unhealthyAfter/2)
	defer cancel()
	fit, unfit, clocks := make(chan server, len(voters)), make(chan error, len(voters)), m.readClocks()
	for _, s := range voters {
		go func() {
			switch answer, err := m.callAlone(ctx, s, request{Kind: kindStatus}); {
			case err != nil:
				unfit <- fmt.Errorf("member %q doesn't answer", s.ID)
			case answer.Status.LastIndex < m.expectedIndex():
				unfit <- fmt.Errorf("member %q is still catching up", s.ID)
			case clocks.problemOf(s.ID) != "":
				unfit <- fmt.Errorf("member %q would write nothing: %s", s.ID, clocks.problemOf(s.ID))
			default:
				fit <- s
			}
		}()
	}
	var reasons []string
	for range voters {
		select {
		case s := <-fit:
			return s, nil
		case err := <-unfit:
			reasons = append(reasons, err.Error())
		}
	}
	slices.Sort(reasons)
	return server{}, errors.New(strings.Join(reasons, " and "))
}

// handOverLeadership transfers leadership to another member if possible, and only logs a failure.
func (n *Node) handOverLeadership() {
	if n.member == nil || n.raft == nil || n.checkLeader() != nil {
		return
	}
	if err := n.TransferLeadership(n.member.ctx, ""); err != nil {
		n.opts.Logger.Info("leadership transfer failed", "error", err)
	}
}
