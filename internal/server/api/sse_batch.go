package api

import (
	"time"

	"github.com/novaplan/novaplan/planner"
)

// The progress of a request with at least batchThreshold operations is sent in batches. Encoding and flushing each step
// separately would cost a third as much as the work itself, and no user can read that fast.
const (
	batchThreshold = 100
	batchEvery     = 50 * time.Millisecond
)

// progressBatch collects progress reports until they are due. For each operation it keeps the first report, which shows
// that the operation began, the latest one, and all that carry a message. The zero value is an empty batch.
type progressBatch struct {
	reports []planner.Progress
	latest  map[string]int   // by operation: index of the report that the next one replaces, or -1
	due     <-chan time.Time // nil while the batch is empty
}

// Add adds a report, which may replace an earlier one of the same operation.
func (b *progressBatch) Add(p *planner.Progress) {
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
		b.reports[at] = planner.Progress{} // append instead, to keep the order among other operations' starts and ends
	}
	b.latest[id] = len(b.reports)
	if stays {
		b.latest[id] = -1
	}
	b.reports = append(b.reports, *p)
}

// Due returns a channel that delivers when the batch should be sent. It is nil while the batch is empty.
func (b *progressBatch) Due() <-chan time.Time { return b.due }

// SendTo sends the collected reports and empties the batch.
func (b *progressBatch) SendTo(s *sseStream) {
	for i := range b.reports {
		if p := &b.reports[i]; p.Operation.ID != "" {
			s.putProgress(p)
		}
	}
	s.Flush()
	clear(b.reports)
	b.reports, b.due = b.reports[:0], nil
}
