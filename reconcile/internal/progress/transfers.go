package progress

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/throughput"
	"github.com/novaplan/novaplan/planner"
)

// transferInterval is the least time between two published reports of one copy. A stream reports each of its packets.
const transferInterval = 200 * time.Millisecond

// transferWatch follows the copy that an operation is making.
type transferWatch struct {
	meter  throughput.Meter
	latest planner.Progress
	stall  stallWatch
}

// measure gives the report of a copy its rate and time left, and reports whether p is worth publishing. The caller
// holds f.mu.
func (f *Feed) measure(p *planner.Progress) bool {
	t := f.transfers[p.Operation.ID]
	switch {
	case p.Done == 0 && p.Remaining == 0:
		if t != nil && p.Step != t.latest.Step && p.Step != state.StepWarning {
			delete(f.transfers, p.Operation.ID)
		}
		return true
	case t == nil || p.Step != t.latest.Step:
		t = &transferWatch{}
		f.transfers[p.Operation.ID] = t
	case p.At.Sub(t.latest.At) < transferInterval && p.Done != p.Total && p.Message == "":
		return false
	}
	rate, left := t.meter.Add(throughput.Sample{At: p.At, Done: p.Done, Remaining: p.Remaining, DirtyRate: p.DirtyRate})
	if !t.latest.At.IsZero() { // The first report keeps the hypervisor's rate.
		p.Rate, p.TimeLeft = rate, left
	}
	t.stall.note(p)
	t.latest = *p
	return true
}

// Transfer returns the latest report of the copy that an operation is making, or nil.
func (f *Feed) Transfer(id string) *planner.Progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.transfers[id]
	if t == nil {
		return nil
	}
	p := t.latest
	p.Stalled = t.stall.duration(time.Now())
	if time.Since(p.At) > 2*throughput.Window { // A stream that stands still reports nothing.
		p.Rate, p.TimeLeft = 0, 0
	}
	return &p
}
