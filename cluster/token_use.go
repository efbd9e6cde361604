package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// tokensAtOnce is how many ids go into one question, well within maxTalk.
const tokensAtOnce = 1000

// UseTokens records that tokens were used. It works on any member, because followers let callers in too, and answer
// some of them without the leader. Errors: ErrLevel, and those of Propose.
func (n *Node) UseTokens(ctx context.Context, ids []string) error {
	record := n.proposeTokenUse
	if n.member != nil && n.Term() == 0 {
		record = n.member.reportTokenUse
	}
	for some := range slices.Chunk(ids, tokensAtOnce) {
		if err := record(ctx, some); err != nil {
			return fmt.Errorf("record the use of tokens: %w", err)
		}
	}
	return nil
}

func (n *Node) proposeTokenUse(ctx context.Context, ids []string) error {
	if n.State().Level < state.LevelContent {
		return ErrLevel // a member of an older version would halt at the command
	}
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
	// Questions about the leader's health wait behind this one, so it gets no more time than they do.
	ctx, cancel := context.WithTimeout(ctx, m.look)
	defer cancel()
	a, err := m.ask(ctx, leader, question{Kind: tellTokens, Tokens: ids})
	if why := cmp.Or(a.Refused, a.Later); err == nil && why != "" {
		return errors.New(why)
	}
	return err
}

// acceptTokenUse answers reportTokenUse.
func (m *member) acceptTokenUse(ids []string) (later string) {
	ctx, cancel := context.WithTimeout(m.ctx, m.rpc)
	defer cancel()
	if err := m.node.proposeTokenUse(ctx, ids); err != nil {
		return err.Error()
	}
	return ""
}

// withTokenUse gives the tokens of an archive the later uses that the present record knows of.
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
