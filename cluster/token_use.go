package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// maxTokensPerRequest keeps a request well below maxMessageBytes.
const maxTokensPerRequest = 1000

// UseTokens records that tokens were used. It works on any member, because followers also authenticate callers and
// answer some of them without the leader. Errors: those of Propose.
func (n *Node) UseTokens(ctx context.Context, ids []string) error {
	report := n.proposeTokenUse
	if n.member != nil && n.Term() == 0 {
		report = n.member.reportTokenUse
	}
	for batch := range slices.Chunk(ids, maxTokensPerRequest) {
		if err := report(ctx, batch); err != nil {
			return fmt.Errorf("record the use of tokens: %w", err)
		}
	}
	return nil
}

func (n *Node) proposeTokenUse(ctx context.Context, ids []string) error {
	result, err := n.Propose(ctx, state.Command{UseTokens: &state.UseTokens{IDs: ids}})
	if err == nil && result.Refused != nil {
		return result.Refused
	}
	return err
}

// reportTokenUse asks the leader to record the use of tokens.
func (m *member) reportTokenUse(ctx context.Context, ids []string) error {
	_, leader := m.node.Leader()
	if leader == "" {
		return ErrNotLeader
	}
	// Status requests to the leader queue behind this one, so it gets the same timeout.
	ctx, cancel := context.WithTimeout(ctx, m.pollInterval)
	defer cancel()
	resp, err := m.callPeer(ctx, leader, request{Kind: kindTokens, Tokens: ids})
	if reason := cmp.Or(resp.Refused, resp.Later); err == nil && reason != "" {
		return errors.New(reason)
	}
	return err
}

// handleTokenUse is the leader's side of reportTokenUse.
func (m *member) handleTokenUse(ids []string) (later string) {
	ctx, cancel := context.WithTimeout(m.ctx, m.rpcTimeout)
	defer cancel()
	if err := m.node.proposeTokenUse(ctx, ids); err != nil {
		return err.Error()
	}
	return ""
}

// withTokenUse copies the more recent token uses from now to the archived record st.
func withTokenUse(st, now state.State) state.State {
	for id, present := range now.Tokens.All() {
		if old, ok := st.Tokens.Get(id); ok && present.Used.After(old.Used) {
			token := *old
			token.Used = present.Used
			st.Tokens = st.Tokens.With(id, &token)
		}
	}
	return st
}
