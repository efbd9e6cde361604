package watcher

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
)

// activeApply is a plan that is being carried out. Its own goroutine follows the events.
type activeApply struct {
	p      *planning.Proposal
	id     string // the ID of the apply request
	cancel context.CancelFunc
	done   chan struct{}
	out    apply.Outcome
	err    error

	withdrawn atomic.Bool // the user has asked a server to start nothing more
}

// finished returns a channel that is closed when the apply ends. For a nil receiver it returns nil, which blocks
// forever.
func (a *activeApply) finished() <-chan struct{} {
	if a == nil {
		return nil
	}
	return a.done
}

// detach stops following the apply. The controller continues its operations.
func (a *activeApply) detach() {
	a.cancel()
	<-a.done
}

// startApply approves a plan and follows it instead of any earlier one. The new plan takes running operations into
// account and replaces pending ones.
func (w *watcher) startApply(p *planning.Proposal) {
	if w.active != nil {
		w.active.detach()
		w.active = nil
	} else {
		w.lines.Reset()
	}
	reason := "something else was saved"
	if p == w.pending {
		reason = "it was approved here"
		if w.opts.Repository == nil && p.Standing.Behind == "" { // The files may have been committed meanwhile.
			p.Checkout = new(w.folder.Checkout())
		}
	}
	w.withdrawPending(w.base, reason)
	ctx, cancel := context.WithCancel(w.base)
	w.lines.SetPlan(w.c.Tenant, p.Plan)
	request := p.ApplyRequest(w.message(), p.Checkout.Commit)
	next := &activeApply{p: p, id: request.Request, cancel: cancel, done: make(chan struct{})}
	w.active = next
	go next.follow(ctx, w.c, request, w.lines.Report)
}

// message returns the reason that the history shows for the watcher's changes.
func (w *watcher) message() string {
	if repo := w.opts.Repository; repo != nil {
		return "pushed to " + repo.Name
	}
	return "saved in " + w.dir
}

// interruptApply passes a signal on to the active apply. A closed terminal withdraws nothing from a server.
func (w *watcher) interruptApply(s os.Signal, pressed cli.Interrupts, leave func()) {
	session := w.active.p.Session
	if s == platform.Hangup && session.Local == nil {
		return
	}
	w.active.withdrawn.Store(session.Local == nil)
	apply.Interrupter{CLI: w.c, Session: session, Request: w.active.id, Leave: leave}.Interrupt(w.base, pressed)
}

// busyRetryDelay is the delay between attempts while another apply is in the way. A detached apply ends at once.
const busyRetryDelay = 20 * time.Millisecond

func (a *activeApply) follow(
	ctx context.Context, c *cli.Context, request wire.ApplyRequest, show func(wire.Event) error,
) {
	defer close(a.done)
	report := func(e wire.Event) error {
		// A signal that came before the approval found nothing to withdraw.
		if e.Type == wire.EventApproved && a.withdrawn.Load() {
			if err := a.p.Session.Cancel(ctx, wire.CancelRequest{Request: a.id}); err != nil {
				c.PrintError(err)
			}
		}
		return show(e)
	}
	for {
		a.out, a.err = apply.Submit(ctx, a.p.Session, request, report)
		var failed *wire.Error
		if !errors.As(a.err, &failed) || failed.Code != wire.CodeBusy {
			return
		}
		if loop.Sleep(ctx, busyRetryDelay) != nil {
			return
		}
	}
}

// handleApplyEnd handles the end of the active apply.
func (w *watcher) handleApplyEnd(ctx context.Context, pressed cli.Interrupts) {
	ended, interrupted := w.active, pressed > 0
	w.active = nil
	ended.out.Interrupted = interrupted
	switch {
	case ended.err != nil:
		if !interrupted {
			w.handleError(ended.err)
		}
	case ended.out.Stale != nil:
		if !interrupted {
			w.c.Notef("The fleet changed meanwhile, and nothing was done yet:\n  %s\nThis is the plan now:",
				strings.Join(ended.p.ExplainStale(ctx, ended.out.Stale), "\n  "))
			w.handleStale(ended)
		}
	default:
		w.handleResult(ctx, ended)
	}
}

// handleStale handles the current plan after the approved one proved stale.
func (w *watcher) handleStale(ended *activeApply) {
	p := *ended.p
	p.Plan = ended.out.Stale
	if needsPerson(&p) {
		w.replan(w.base, newSpec)
		return
	}
	specdir.RefuseMisnamed(p.Plan, w.folder.Misnamed)
	if err := p.ReviewCheckout(w.base); err != nil {
		w.handleError(err)
		return
	}
	w.handlePlan(&p, newSpec)
}

// handleResult prints the summary, and plans again to see whether the fleet now matches.
func (w *watcher) handleResult(ctx context.Context, ended *activeApply) {
	r := ended.out
	r.Summarize(w.c, ended.p.Session, ended.p.Plan)
	undone := len(r.Result.Failed)+len(r.Result.Left) > 0
	w.incomplete = r.Interrupted && undone
	if r.Interrupted {
		return
	}
	if !undone {
		w.retry.Reset()
		if p := ended.p.Plan; p.Empty() && r.Result.Done == 0 {
			return // Nothing was done, so there is nothing to recheck.
		}
	} else {
		w.retry.MarkFailed()
	}
	w.replan(ctx, recheck)
}
