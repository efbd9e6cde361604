package driftcontrol

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// followRestoration judges the repairs and the offer again after a takeover, and when the hold of a stack has ended.
func (c *driftController) followRestoration(now *state.Restoration) {
	if now != c.restoration {
		c.restoration, c.needsRound = now, true
		c.opts.Offers.judgeAgain()
	}
}

// judgeAgain makes the queued offer due, whatever was decided about it.
func (q *SpecQueue) judgeAgain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.submitted, q.refusedAt, q.notBefore = nil, nil, time.Time{}
}
