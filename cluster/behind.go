package cluster

import (
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// unknownGoal is more than any record has: a member that was away doesn't know yet what it missed.
const unknownGoal = math.MaxUint64

// Behind reports whether this member was away, has a leader again, and lacks what was committed meanwhile: raft waits
// longer after each failure, and may send it seconds after the first word of the leader. Until then the record may not
// know who was revoked. A member that hears no leader isn't behind anybody that it knows of; one that has just begun
// may hear one in a moment.
func (n *Node) Behind() bool {
	m := n.member
	if m == nil || n.raft.State() == raft.Leader || n.State().Index >= m.goal.Load() {
		return false
	}
	return time.Since(m.began) <= m.silent || m.hearsLeader()
}

// hearsLeader tells whether a leader was heard from lately.
func (m *member) hearsLeader() bool {
	contact := m.node.LastContact()
	return contact >= 0 && contact <= m.silent
}

// setGoal notes how far the record has to come after an absence: to where the leader's was when that was heard again.
// looked is when this was done last: a process that was stopped itself, or its machine, may hear the leader before it
// notices.
func (m *member) setGoal(looked time.Time) {
	_, leader := m.node.Leader()
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[leader]
	switch {
	case m.node.Term() != 0:
		m.goal.Store(0) // it knows all there is
	case !m.hearsLeader() || time.Since(looked) > 2*m.silent:
		m.goal.Store(unknownGoal)
	case m.goal.Load() == unknownGoal && m.fresh(p) && p.status.Leads:
		m.goal.Store(p.status.Applied)
	}
}
