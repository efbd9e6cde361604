package cluster

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// When a member writes a snapshot and drops the log before it. The log may grow to the size of the record
// before that is worth its while: writing 100,000 instances after every 8,192 entries would do little else.
// Replaying an entry takes some 20 microseconds, so that a restart stays a matter of seconds.
const (
	minLogBytes  = 32 << 20  // below this the log is never too large
	entriesPer   = 4         // one entry for so many rows of the record, but
	compactAfter = time.Hour // what is older than this is in a snapshot
)

// compactLog writes snapshots when they are due.
func (m *member) compactLog() {
	last := time.Now()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.node.down:
			return
		case <-time.After(m.compact):
		}
		if !m.node.snapshotDue(time.Since(last)) {
			continue
		}
		written := m.node.store.written.Load()
		err := m.node.await(m.node.raft.Snapshot())
		if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			m.log.Warn("write a snapshot", "error", err)
			continue
		}
		m.node.store.written.Add(-written)
		last = time.Now()
	}
}

// scaleThreshold lets the log of an embedded node grow to as many entries as the record has rows before raft writes a
// snapshot. An entry then pays for writing one row, however large the record is.
func (n *Node) scaleThreshold() {
	for {
		select {
		case <-n.down:
			return
		case <-time.After(snapshotInterval / 2):
		}
		conf := n.raft.ReloadableConfig()
		conf.SnapshotThreshold = max(snapshotThreshold, n.rows())
		_ = n.raft.ReloadConfig(conf) // any threshold is valid
	}
}

// snapshotDue decides by the number of entries since the last snapshot, their size and its age.
func (n *Node) snapshotDue(age time.Duration) bool {
	return due(n.entriesSinceSnapshot(), n.store.written.Load(), n.rows(), age)
}

// slowToReplay reports whether the log behind the newest snapshot would cost each later command noticeably more than
// a new snapshot does. An entry takes several times as long as a row, and a revision is decoded as a whole.
func (n *Node) slowToReplay() bool {
	const few, rowsPerEntry = 256, 32
	revised := n.State().Revision != n.restoredRevision
	entries, rows := n.entriesSinceSnapshot(), n.rows()
	return entries > max(few, rows/rowsPerEntry) || entries > 0 && revised && rows > few
}

func (n *Node) entriesSinceSnapshot() uint64 {
	applied := n.raft.AppliedIndex()
	return applied - min(n.snapshotIndex(), applied)
}

// rows is about how many rows a snapshot of the record has.
func (n *Node) rows() uint64 {
	st := n.State()
	return uint64(st.Instances.Len() + st.Operations.Len() + st.Hosts.Len() + st.Chunks.Len() + st.Trash.Len())
}

func due(entries, bytes, rows uint64, age time.Duration) bool {
	const rowBytes = 256 // of an instance in a snapshot, about
	switch {
	case entries == 0:
		return false
	case entries >= max(snapshotThreshold, rows/entriesPer):
		return true
	case bytes >= max(minLogBytes, rows*rowBytes):
		return true
	}
	return age >= compactAfter
}
