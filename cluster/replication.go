package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// guardedTransport closes ways in which hashicorp/raft lets a member apply an entry that was never
// committed, after which its record would differ from the other members'.
type guardedTransport struct {
	*raft.NetworkTransport // must allow only one request in flight, because a pipeline would bypass AppendEntries

	raft     atomic.Pointer[raft.Raft] // nil until it has started
	requests chan raft.RPC             // to raft's main loop
	closed   chan struct{}
	closing  sync.Once
}

func guardTransport(inner *raft.NetworkTransport) *guardedTransport {
	t := &guardedTransport{NetworkTransport: inner, requests: make(chan raft.RPC), closed: make(chan struct{})}
	go func() {
		for {
			select {
			case rpc := <-inner.Consumer():
				t.deliver(rpc)
			case <-t.closed:
				return
			}
		}
	}()
	return t
}

// AppendEntries sends a request whose commit index is at most that of its last entry.
//
// The library's follower commits up to the end of its own log, where the Raft paper stops at the request's last entry.
// A new leader chooses the entries first and reads its commit index afterwards, so a request can end before that index.
func (t *guardedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	if r := t.raft.Load(); r != nil && request.Term < r.CurrentTerm() {
		return raft.ErrLeadershipLost // A successor may have overwritten the log while the entries were being read.
	}
	limited := *request
	limited.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+uint64(len(request.Entries)))
	return t.NetworkTransport.AppendEntries(id, target, &limited, response)
}

// SetHeartbeatHandler lets only routine heartbeats bypass raft's main loop, so that they don't wait for the disk.
//
// Any other would change the term or the role behind the loop's back. A deposed leader could then append an entry in
// its successor's term, and take it for the successor's entry at that index.
func (t *guardedTransport) SetHeartbeatHandler(bypass func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if t.isRoutine(rpc.Command.(*raft.AppendEntriesRequest)) {
			bypass(rpc)
		} else {
			t.deliver(rpc)
		}
	})
}

// isRoutine reports whether this member follows the heartbeat's sender already, and isn't about to start an election.
// After one late heartbeat, the others therefore wait for a slow write too.
func (t *guardedTransport) isRoutine(heartbeat *raft.AppendEntriesRequest) bool {
	r := t.raft.Load()
	return r != nil && r.CurrentTerm() == heartbeat.Term && r.State() == raft.Follower &&
		time.Since(r.LastContact()) < r.ReloadableConfig().HeartbeatTimeout*3/4
}

func (t *guardedTransport) deliver(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// Consumer returns the requests for raft's main loop.
func (t *guardedTransport) Consumer() <-chan raft.RPC { return t.requests }

// Close stops the transport.
func (t *guardedTransport) Close() error {
	t.closing.Do(func() { close(t.closed) })
	return t.NetworkTransport.Close()
}
