package cluster

import (
	"context"
	"sync"
)

// AskMembers puts a question to the Membership.Answer of all other voters, and waits at most until ctx ends. It returns
// the answers by id, with nil for a member that gave none.
func (n *Node) AskMembers(ctx context.Context, question []byte) map[string][]byte {
	var (
		asking  sync.WaitGroup
		mu      sync.Mutex
		answers = map[string][]byte{}
	)
	for _, s := range n.servers() {
		if n.member == nil || !s.Voter || s.ID == n.member.ID {
			continue
		}
		asking.Go(func() {
			answer := n.member.ask(ctx, s, question)
			mu.Lock()
			defer mu.Unlock()
			answers[s.ID] = answer
		})
	}
	asking.Wait()
	return answers
}

// ask uses a connection of its own, because status requests must not queue behind a slow answer.
func (m *member) ask(ctx context.Context, s server, question []byte) []byte {
	conn, err := m.Network.Dial(ctx, s.Address, ProtocolMember)
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	req := request{Version: rpcVersion, Kind: kindAsk, From: m.status(), Question: question}
	resp, err := m.rpc.roundTrip(ctx, &peerConn{conn: conn}, s.Address, req)
	if err != nil || resp.Status.ID != s.ID || resp.Status.Group != m.group() {
		return nil
	}
	return resp.Answer
}
