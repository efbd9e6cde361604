package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// gatherLimit is the longest that a batch waits for callers that may not come back.
const gatherLimit = 2 * time.Millisecond

// proposal is one call of ProposeAll on its way through the log.
type proposal struct {
	entries [][]byte
	futures []raft.ApplyFuture

	done    chan struct{} // closed when results and err are set
	results []state.Result
	err     error
}

// proposalQueue gathers concurrent proposals into batches. Raft alone would begin the next disk write as soon as one
// entry waits, often before it has answered those of the last write. Ten busy callers then share a sync only in threes.
type proposalQueue struct {
	mu       sync.Mutex
	waiting  []*proposal
	draining bool          // a goroutine is committing batches
	expected int           // the size of a full batch
	full     chan struct{} // closed when that size is reached; nil if nobody waits for that
}

// add queues p, and reports whether the caller must start the goroutine that commits batches.
func (q *proposalQueue) add(p *proposal) (start bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, p)
	if q.full != nil && len(q.waiting) == q.expected {
		close(q.full)
	}
	start, q.draining = !q.draining, true
	return start
}

// answer releases the callers of a batch. Busy callers propose again at once, so it then waits briefly until their new
// proposals are queued. A caller that is alone is never delayed.
func (q *proposalQueue) answer(batch []*proposal) {
	full := make(chan struct{})
	q.mu.Lock()
	expected := len(batch) + len(q.waiting)
	q.expected, q.full = expected, full
	q.mu.Unlock()
	for _, p := range batch {
		close(p.done)
	}
	if expected > 1 {
		select {
		case <-full:
		case <-time.After(gatherLimit):
		}
	}
}

// take removes all waiting proposals. If there are none, the goroutine that called it must end.
func (q *proposalQueue) take() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.waiting
	q.waiting, q.full, q.draining = nil, nil, len(batch) > 0
	return batch
}

// submit queues entries for the log. They are proposed even if nobody waits for them any more.
func (n *Node) submit(entries [][]byte) *proposal {
	p := &proposal{entries: entries, done: make(chan struct{})}
	if n.proposals.add(p) {
		go n.drainProposals()
	}
	return p
}

// drainProposals commits one batch after another, until no proposal waits.
func (n *Node) drainProposals() {
	for batch := n.proposals.take(); len(batch) > 0; batch = n.proposals.take() {
		n.commitBatch(batch)
		n.proposals.answer(batch)
	}
}

// commitBatch hands all entries to raft before it waits for any, so that they share a disk write.
func (n *Node) commitBatch(batch []*proposal) {
	for _, p := range batch {
		p.futures = make([]raft.ApplyFuture, len(p.entries))
		for i, e := range p.entries {
			p.futures[i] = n.raft.Apply(e, 0)
		}
	}
	for _, p := range batch {
		p.results, p.err = n.awaitResults(p.futures)
	}
}
