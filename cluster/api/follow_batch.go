package api

import (
	"time"

	"github.com/novaplan/novaplan/planner"
)

// The progress of a request with many operations is sent in batches. Each step of each operation, encoded and flushed
// by itself, would cost a third as much as the work, and nobody can read that fast.
const (
	manyOperations = 100
	batchEvery     = 50 * time.Millisecond
)

// batch is progress that waits to be sent. Of each operation it keeps the first report, by which people are told that
// it began, the latest one, and all that have a message.
type batch struct {
	reports []planner.Progress
	latest  map[string]int   // by operation: the position of the report that the next one replaces, or -1
	due     <-chan time.Time // nil while nothing waits
}

func (b *batch) add(p *planner.Progress) {
	if b.due == nil {
		b.due, b.latest = time.After(batchEvery), map[string]int{}
	}
	id := p.Operation.ID
	at, known := b.latest[id]
	replaces, stays := known && at >= 0, !known || p.Message != "" || p.Operation.Phase.Final()
	if replaces && !stays {
		b.reports[at] = *p
		return
	}
	if replaces {
		b.reports[at] = planner.Progress{} // an end keeps its place among the beginnings and ends of others
	}
	if b.latest[id] = len(b.reports); stays {
		b.latest[id] = -1
	}
	b.reports = append(b.reports, *p)
}

// sendTo sends what waits.
func (b *batch) sendTo(s *stream) {
	for i := range b.reports {
		if p := &b.reports[i]; p.Operation.ID != "" {
			s.progress(p)
		}
	}
	s.flush()
	clear(b.reports)
	b.reports, b.due = b.reports[:0], nil
}
