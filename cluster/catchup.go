package cluster

import (
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// unknownCatchUpIndex exceeds every log index. It means that a member does not know yet how much it missed.
const unknownCatchUpIndex = math.MaxUint64

// Behind reports whether this member has reconnected to a leader but still lacks entries committed in its absence. Raft
// backs off after failures, so they may arrive seconds after the first heartbeat, and until then the record may lack
// revocations. A member without a leader does not count as behind, unless it has just started and may be about to find
// one.
func (n *Node) Behind() bool {
	m := n.member
	if m == nil || n.raft.State() == raft.Leader || n.State().Index >= m.catchUpIndex.Load() {
		return false
	}
	return time.Since(m.startedAt) <= m.unhealthyAfter || m.hasLeaderContact()
}

// hasLeaderContact reports whether this member has heard from a leader recently.
func (m *member) hasLeaderContact() bool {
	contact := m.node.LastContact()
	return contact >= 0 && contact <= m.unhealthyAfter
}

// updateCatchUpIndex sets the index that the record must reach after an absence: the leader's applied index when
// contact resumed. lastPoll is the time of the previous call. A long gap also counts as an absence, because a suspended
// process may hear the leader before it notices any silence.
func (m *member) updateCatchUpIndex(lastPoll time.Time) {
	_, leader := m.node.Leader()
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[leader]
	switch {
	case m.node.Term() != 0:
		m.catchUpIndex.Store(0) // a leader is never behind
	case !m.hasLeaderContact() || time.Since(lastPoll) > 2*m.unhealthyAfter:
		m.catchUpIndex.Store(unknownCatchUpIndex)
	case m.catchUpIndex.Load() == unknownCatchUpIndex && m.isReachable(p) && p.status.Leads:
		m.catchUpIndex.Store(p.status.Applied)
	}
}
