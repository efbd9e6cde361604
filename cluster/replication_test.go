package cluster

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The test sends the request that a new leader builds if it is held up until its first entry is committed.
func TestDeposedLeaderAppliesNoUncommittedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		old := g.bootstrap("a", "b", "c", "d", "e")
		propose(t, old, inventory(1))
		agreed, others := old.State(), g.others(id(old))
		for _, name := range others[1:] {
			g.network.Isolate(g.members[name].address)
		}
		_, err := old.Propose(t.Context(), inventory(2))
		if !errors.Is(err, ErrNotLeader) || old.raft.LastIndex() == agreed.Index {
			t.Fatalf("the log has no uncommitted entry: %v", err)
		}

		sender := g.node(others[0]).transport
		var response raft.AppendEntriesResponse
		mustDo(t, sender.AppendEntries(old.self.ID, old.self.Address, &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: agreed.Term + 10,
			PrevLogEntry: agreed.Index, PrevLogTerm: agreed.Term, LeaderCommitIndex: agreed.Index + 10,
		}, &response))
		synctest.Wait()
		if _, applied := old.State().Hosts.Get("host.h2"); applied || !response.Success {
			t.Errorf("the uncommitted entry is applied: %t; the response is %+v", applied, response)
		}
		_, err = sender.AppendEntriesPipeline(old.self.ID, old.self.Address)
		if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("requests can be pipelined: %v", err)
		}
	})
}

func TestDeposedLeaderAppendsNothingInItsSuccessorsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		old := g.bootstrap("a", "b", "c")
		synctest.Wait()
		last := old.raft.LastIndex()
		sendHeartbeat(t, g.node(g.others(id(old))[0]), old, old.Term()+1)
		if _, err := old.Propose(t.Context(), inventory(1)); err == nil || old.raft.LastIndex() != last {
			t.Errorf("its log has grown from %d to %d entries: %v", last, old.raft.LastIndex(), err)
		}
	})
}

func TestRequestOfAnEarlierTermIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		from := g.bootstrap("a", "b", "c")
		to := g.node(g.others(id(from))[0]).self
		err := from.transport.AppendEntries(to.ID, to.Address, &raft.AppendEntriesRequest{Term: from.Term() - 1},
			new(raft.AppendEntriesResponse))
		if !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("got %v", err)
		}
	})
}

func TestHeartbeatsDoNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		disks := faultyDisks(g, nil)
		leader := g.bootstrap("a", "b", "c")
		slow := g.others(id(leader))[0]
		defer close(disks.of(slow).hang())
		propose(t, leader, inventory(1))
		time.Sleep(2 * time.Second)
		sendHeartbeat(t, leader, g.node(slow), leader.Term())
	})
}

func sendHeartbeat(t *testing.T, from, to *Node, term uint64) {
	t.Helper()
	header := raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.self.ID), Addr: []byte(from.self.Address),
	}
	mustDo(t, from.transport.AppendEntries(to.self.ID, to.self.Address,
		&raft.AppendEntriesRequest{RPCHeader: header, Term: term}, new(raft.AppendEntriesResponse)))
}
