package watcher

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/execution"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
)

// activeApply is a plan that is being carried out, followed from a goroutine of its own.
type activeApply struct {
	p      *planning.Proposal
	cancel context.CancelFunc
	done   chan struct{}
	out    execution.Outcome
	err    error
}

// finished is closed when the work is over; nil, which never is, when there is none.
func (w *activeApply) finished() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.done
}

// detach stops following. What was begun goes on: it is the controller's.
func (w *activeApply) detach() {
	w.cancel()
	<-w.done
}

// startApply approves a plan and follows it. What was followed before is part of it: the new plan was made with what
// runs in view, and takes the place of what doesn't yet.
func (w *watcher) startApply(p *planning.Proposal) {
	if w.active != nil {
		w.active.detach()
		w.active = nil
	} else {
		w.lines.Reset()
	}
	why := "something else was saved"
	if p == w.pending {
		why = "it was approved here"
	}
	w.withdrawPending(w.base, why)
	ctx, cancel := context.WithCancel(w.base)
	w.lines.SetPlan(p.Plan)
	next := &activeApply{p: p, cancel: cancel, done: make(chan struct{})}
	w.active = next
	reads := w.folder.ReadPaths()
	// Building the request runs git, which may be slow.
	go func() { next.follow(ctx, w.applyRequest(p, reads), w.lines) }()
}

// applyRequest returns the request that approves p. reads lists the files that the spec reads besides its own.
func (w *watcher) applyRequest(p *planning.Proposal, reads []string) wire.ApplyRequest {
	return p.ApplyRequest("saved in "+w.dir, specdir.Commit(w.dir, reads...))
}

// busyRetryDelay is how long an apply that is in the way is waited for at a time. The one that was left ends at once.
const busyRetryDelay = 20 * time.Millisecond

func (w *activeApply) follow(ctx context.Context, request wire.ApplyRequest, show progress.Reporter) {
	defer close(w.done)
	for {
		w.out, w.err = execution.Submit(ctx, w.p.Session, request, show.Report)
		var failed *wire.Error
		if !errors.As(w.err, &failed) || failed.Code != api.CodeBusy {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(busyRetryDelay):
		}
	}
}

// handleApplyEnd takes in how the work ended.
func (w *watcher) handleApplyEnd(ctx context.Context, pressed cli.Interrupts) {
	work, interrupted := w.active, pressed > 0
	w.active = nil
	work.out.Interrupted = interrupted
	switch {
	case work.err != nil:
		if !interrupted {
			w.handleError(work.err)
		}
	case work.out.Stale != nil:
		if !interrupted {
			w.c.Notef("The fleet changed meanwhile, and nothing was done yet. This is the plan now:")
			w.handleStale(work)
		}
	default:
		w.handleResult(ctx, work)
	}
}

// handleStale considers the plan as it is now.
func (w *watcher) handleStale(work *activeApply) {
	p := *work.p
	p.Plan = work.out.Stale
	specdir.RefuseMisnamed(p.Plan, w.folder.Misnamed)
	w.handlePlan(&p, newSpec)
}

// handleResult says what was done, clears up, and looks whether the fleet matches now.
func (w *watcher) handleResult(ctx context.Context, work *activeApply) {
	r := work.out
	r.Summarize(w.c, work.p.Session, work.p.Plan)
	undone := len(r.Result.Failed)+len(r.Result.Left) > 0
	w.incomplete = r.Interrupted && undone
	if r.Interrupted {
		return
	}
	if !undone {
		w.retry.Reset()
		if p := work.p.Plan; p.Empty() && r.Result.Done == 0 {
			return // nothing was done, so there is nothing to look after
		}
	} else {
		w.retry.MarkFailed()
	}
	w.replan(ctx, recheck)
}
