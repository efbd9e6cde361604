package hostwork

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Wait sleeps for d, unless the work is cancelled or aborted first.
func (a *Access) Wait(ctx context.Context, d time.Duration) error { return a.WaitFor(ctx, nil, d) }

// WaitFor is Wait, but also returns when it receives a hint.
func (a *Access) WaitFor(ctx context.Context, hints <-chan struct{}, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-hints:
		return nil
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-a.Aborted:
		return ErrAborted
	}
}

// Reporter receives the progress of work. It must not block, and may be nil. Its methods may be called from any
// goroutine, also after the work has ended.
type Reporter func(planner.Progress)

// Report publishes the progress of the work.
func (r Reporter) Report(p planner.Progress) {
	if r != nil {
		r(p)
	}
}

// Warn tells the user of something that doesn't make the work fail.
func (a *Access) Warn(message string, attrs ...any) {
	a.Log.Warn(message, attrs...)
	a.Report(planner.Progress{Step: state.StepWarning, Message: message})
}

// ReportBytes publishes the progress of a hypervisor's copy or migration.
func (r Reporter) ReportBytes(activity string, job hypervisor.JobProgress) {
	r.Report(planner.Progress{
		Step: activity, Done: job.BytesDone, Total: job.BytesTotal, Remaining: job.BytesRemaining,
		Rate:      job.BytesPerSecond,
		DirtyRate: job.DirtyRate,
	})
}

// TransferProgress returns a callback that publishes the progress of a transfer.
func (r Reporter) TransferProgress(activity string) disk.Progress {
	return func(done, total int64) {
		r.Report(planner.Progress{Step: activity, Done: done, Total: total, Remaining: max(0, total-done)})
	}
}
