package cluster

import "github.com/hashicorp/raft"

// commitLimiter keeps a follower from committing entries that its leader hasn't compared with its own.
//
// hashicorp/raft's follower commits up to the end of its log, where the Raft paper stops at the request's last entry.
// A new leader chooses the entries first and reads its commit index afterwards, so a request can end before that
// index. A deposed leader would then apply its own uncommitted entries, and its record would differ from the others.
//
// Pipelined requests would bypass the limit, so the transport must allow only one request in flight.
type commitLimiter struct{ *raft.NetworkTransport }

// AppendEntries sends a request whose commit index is at most that of its last entry.
func (t commitLimiter) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) error {
	limited := *request
	limited.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+uint64(len(request.Entries)))
	return t.NetworkTransport.AppendEntries(id, target, &limited, response)
}
