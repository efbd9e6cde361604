package convert

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
)

// FromProgress converts a progress report to an event.
func FromProgress(p *planner.Progress) wire.Event {
	o := FromOperation(&p.Operation)
	return wire.Event{
		Type: wire.EventProgress, At: p.At, Operation: &o, Step: p.Step, Message: p.Message,
		Done: p.Done, Total: p.Total, Remaining: p.Remaining, Rate: p.Rate, DirtyRate: p.DirtyRate,
		SecondsLeft: int64(p.TimeLeft.Seconds()),
	}
}

// FromDriftReport converts a finding of the drift controller.
func FromDriftReport(r *drift.Report) wire.Drift {
	d := wire.Drift{
		Kind: string(r.Kind), Address: string(r.Address), Host: string(r.Host), Message: r.Message, Since: r.Since,
		Policy: string(r.Policy), Tries: r.Tries.N,
	}
	if r.Tries.N > 0 {
		d.Next = r.Tries.Next
	}
	return d
}

// FromCheck converts the result of one of doctor's checks.
func FromCheck(c *planner.Check) wire.Check {
	return wire.Check{
		Host: string(c.Host), Peer: string(c.Peer), Name: c.Name,
		Status: string(c.Status), Detail: c.Detail, Fix: c.Fix,
	}
}
