package watcher

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// requestApproval leaves a plan pending, to be approved on this terminal or with novaplan approve.
func (w *watcher) requestApproval(p *planning.Proposal, verdict planner.Verdict) {
	w.pending = p
	verdict.Why = append(verdict.Why, planner.DescribeHeldModes(new(toPlannerPlan(p.Plan)))...)
	for _, reason := range verdict.Why {
		w.c.Notef("This waits for an answer: %s.", reason)
	}
	w.pendingID = w.submitPending(p, verdict)
	if w.pendingID != "" && w.session.Local != nil {
		if reason, _ := driftcontrol.LastDrop(w.session.Local.Record.State(), w.pendingID); reason != "" {
			w.c.Notef("It was asked before: %s.", reason)
		}
	}
	input := cli.DiscardPiped
	if w.planCount == 1 { // A script may answer the very first plan in advance.
		input = cli.KeepPiped
	}
	w.question = w.answers.NextQuestion(input)
	if w.pendingID == "" {
		w.c.Notef("Type yes to do it, or save something else.")
	} else {
		w.c.Notef("Type yes to do it, or save something else; from elsewhere: %s",
			advise.Command("approve %s", w.pendingID))
	}
	w.answers.Listen()
}

// submitPending stores the plan in the record for novaplan approve, and returns its ID. It returns "" on failure.
func (w *watcher) submitPending(p *planning.Proposal, verdict planner.Verdict) string {
	req := p.ApplyRequest(w.message(), p.Checkout.Commit)
	id, err := w.session.SubmitPlan(w.base, wire.SubmitRequest{
		Spec: req.Spec, Base: req.Base, Digest: req.Digest, By: req.By, Message: req.Message, Commit: req.Commit,
		Summary: summaryLine(p), Why: verdict.Why, Folder: w.folder.Status(w.dir).Path, Provenance: req.Provenance,
	})
	if err != nil {
		return ""
	}
	return id
}

// summaryLine returns the summary from the plan's text.
func summaryLine(p *planning.Proposal) string {
	var text bytes.Buffer
	if err := render.Plan(&text, p.Plan, render.Options{Concise: true, Parallel: p.ParallelMigrations()}); err != nil {
		return ""
	}
	for line := range strings.Lines(text.String()) {
		if summary, ok := strings.CutPrefix(line, "Plan: "); ok {
			return strings.TrimSpace(summary)
		}
	}
	return ""
}

// withdrawPending drops the pending plan, with a reason for the history.
func (w *watcher) withdrawPending(ctx context.Context, reason string) {
	if w.pending != nil && w.pendingID != "" && w.session != nil {
		err := w.session.DropPlan(ctx, w.pendingID, reason)
		if err != nil && api.AsError(err).Code != wire.CodeNotFound { // The plan may be gone already.
			w.c.Notef("Warning: %v", err)
		}
	}
	w.pending, w.pendingID = nil, ""
}

// pendingPollInterval is the time between checks whether a plan is still pending.
const pendingPollInterval = time.Second

// pendingTicks ticks while a plan is pending in the record, where another command may approve or drop it.
func (w *watcher) pendingTicks() <-chan time.Time {
	if w.pending == nil || w.pendingID == "" || w.session == nil {
		return nil
	}
	return w.pendingPoll.C
}

// checkPending handles a plan that is no longer pending in the record. A new plan shows whether it was approved,
// dropped or superseded.
func (w *watcher) checkPending(ctx context.Context) {
	pending, err := w.session.PendingPlans(ctx)
	if err != nil || slices.ContainsFunc(pending.Plans, func(p wire.PendingPlan) bool { return p.ID == w.pendingID }) {
		return // The next tick checks again.
	}
	was, id, standing := w.pending.Plan, w.pendingID, w.pending.Standing
	w.pending, w.pendingID = nil, ""
	p, err := w.computePlan(ctx)
	switch {
	case err != nil:
		w.handleError(err)
		return
	case p.Plan.Base == was.Base && p.Plan.Digest == was.Digest && p.Standing.Rewritten == standing.Rewritten:
		reason := "plan " + id + " was dropped"
		if w.session.Local != nil {
			reason = driftcontrol.DescribeDrop(w.session.Local.Record.State(), id)
		}
		w.c.Notef("Plan %s was dropped.%s", id, strings.TrimPrefix(reason, "plan "+id+" was dropped"))
		w.folder.Tracker.VerdictFunc()(reason)
		return
	case len(p.Plan.Operations)+len(p.Plan.Cancel) == 0:
		w.c.Notef("Plan %s was approved.", id)
	default:
		w.c.Notef("Plan %s doesn't wait any more: something else was applied.", id)
	}
	w.handlePlan(p, recheck)
}

// handleAnswer handles an input line. Only "yes" approves the current plan, and only "no" drops it. Anything else is
// ignored, because it may be the tail of an answer to an earlier plan.
func (w *watcher) handleAnswer(a cli.Answer) {
	p := w.pending
	switch {
	case p != nil && a.Question != w.question:
		w.c.Notef("%q was typed at the plan before this one, and doesn't count for it. Type yes to do this one.",
			render.Printable(a.Text))
	case p != nil && a.Text == "yes":
		w.startApply(p)
		return
	case p != nil && (a.Text == "no" || a.Text == "n"):
		w.withdrawPending(w.base, "it was declined")
		w.folder.Tracker.VerdictFunc()("its changes were declined")
		w.c.Notef("Nothing was changed.")
		return
	case p != nil:
		w.c.Notef("%q is neither yes nor no: the plan still waits.", render.Printable(a.Text))
	case a.Text != "":
		w.c.Notef("No plan waits for an answer.")
	}
	w.answers.Listen()
}
