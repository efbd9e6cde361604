package cluster

import (
	"context"
	"fmt"
	"net"

	"github.com/hashicorp/raft"
)

// handleRequest answers a request from another member.
func (m *member) handleRequest(req request, _ net.Conn) response {
	if err := m.node.Err(); err != nil {
		return response{Refused: err.Error()} // no status, so that a stopped node does not count as a member
	}
	var resp response
	switch req.Kind {
	case kindStatus:
		if from := req.From; from.Stopping && from.Group == m.group() && m.memberIDAt(from.Address) == from.ID {
			m.updatePeer(from.Address, from, nil)
		}
	case kindPromise:
		resp.Refused = m.handlePromise(req.Group)
	case kindJoin:
		resp.Refused, resp.Later = m.handleJoin(req.From)
	case kindTokens:
		resp.Later = m.handleTokenUse(req.Tokens)
	case kindAsk:
		if m.Answer != nil && req.From.Group == m.group() {
			resp.Answer = m.Answer(m.ctx, req.Question)
		}
	case kindRemoved:
		m.handleRemoval(req.Group)
	default:
		resp.Refused = fmt.Sprintf("a question %q is not known here", req.Kind)
	}
	resp.Status = m.status()
	return resp
}

// handlePromise commits this member to a cluster that is about to be bootstrapped.
func (m *member) handlePromise(group string) (refused string) {
	if m.node.raft.LastIndex() > 0 && m.group() != group {
		return fmt.Sprintf("member %q has a record already", m.ID)
	}
	if err := m.bindToGroup(group); err != nil {
		return err.Error()
	}
	return ""
}

// handleRemoval stops this member after an operator has removed it.
func (m *member) handleRemoval(group string) {
	if group != m.group() {
		return
	}
	if err := m.updateIdentity(func(id *identity) { id.Removed = true }); err != nil {
		m.log.Warn("note the removal", "error", err)
	}
	m.node.stop(explainRemoval(m.node.dir))
}

// handleJoin admits a new member, or returns the reason for a permanent (refused) or temporary (later) rejection.
func (m *member) handleJoin(from status) (refused, later string) {
	m.configMu.Lock()
	defer m.configMu.Unlock()
	n := m.node
	ctx, cancel := context.WithTimeout(m.ctx, 3*m.rpcTimeout)
	defer cancel()
	if err := n.Verify(ctx); err != nil {
		return "", fmt.Sprintf("%s doesn't lead: %v", m.ID, err)
	}
	if err := n.awaitContext(ctx, n.raft.Barrier(0)); err != nil { // applies a pending RaiseLevel first
		return "", fmt.Sprintf("%s isn't ready: %v", m.ID, err)
	}
	if refused = m.checkNewcomer(from); refused != "" {
		return refused, ""
	}
	switch here, err := m.callPeer(ctx, from.Address, request{Kind: kindStatus}); {
	case err != nil:
		return "", fmt.Sprintf("member %q says its address is %s, but %s doesn't reach it there: %v",
			from.ID, from.Address, m.ID, err)
	case here.Status.Boot != from.Boot:
		return "", fmt.Sprintf("member %q says its address is %s, but %s reaches another one there, %q",
			from.ID, from.Address, m.ID, here.Status.ID)
	}
	refused, err := m.addToConfiguration(ctx, from)
	if err != nil {
		return "", fmt.Sprintf("%s can't add member %q now: %v", m.ID, from.ID, err)
	}
	return refused, ""
}

// checkNewcomer returns the reason why a member can never join this cluster, or "".
func (m *member) checkNewcomer(from status) (refused string) {
	st := m.node.State()
	switch {
	case from.ID == "" || from.Address == "" || from.Boot == "":
		return "a member without a name or address"
	case from.Begun && from.Group != m.group():
		return fmt.Sprintf("the record of member %q belongs to another cluster; join with an empty folder", from.ID)
	case from.Level < st.Level:
		return fmt.Sprintf("the record needs level %d, the novaplan of member %q supports %d: "+
			"install a newer one there", st.Level, from.ID, from.Level)
	case from.ID == m.ID:
		return fmt.Sprintf("the member at %s calls itself %q too", m.Network.Address(), from.ID)
	}
	return ""
}

// addToConfiguration adds a new member to the raft configuration as a non-voter, or updates a known member's address.
// Stale entries with its id or address are removed first, because a member that lost its log must not keep its vote.
func (m *member) addToConfiguration(ctx context.Context, from status) (refused string, err error) {
	n := m.node
	id, to := raft.ServerID(from.ID), raft.ServerAddress(from.Address)
	for _, s := range n.servers() {
		switch {
		case s.ID == from.ID && s.Address == from.Address && from.Group == m.group():
			return "", nil
		case s.ID == from.ID && s.Address != from.Address:
			if at, err := m.callPeer(ctx, s.Address, request{Kind: kindStatus}); err == nil &&
				at.Status.ID == from.ID &&
				at.Status.Boot != from.Boot {
				return fmt.Sprintf("the member at %s is called %q already", s.Address, from.ID), nil
			}
			if from.Begun && s.Voter {
				return "", n.awaitContext(ctx, n.raft.AddVoter(id, to, 0, m.rpcTimeout))
			}
			if from.Begun {
				return "", n.awaitContext(ctx, n.raft.AddNonvoter(id, to, 0, m.rpcTimeout))
			}
		case s.ID != from.ID && s.Address != from.Address:
			continue
		}
		m.log.Info("removing the earlier member", "member", s.ID, "address", s.Address, "newcomer", from.ID)
		if err := n.awaitContext(ctx, n.raft.RemoveServer(raft.ServerID(s.ID), 0, m.rpcTimeout)); err != nil {
			return "", err
		}
	}
	m.log.Info("adding", "member", from.ID, "address", from.Address)
	return "", n.awaitContext(ctx, n.raft.AddNonvoter(id, to, 0, m.rpcTimeout))
}
