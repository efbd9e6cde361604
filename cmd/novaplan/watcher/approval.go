package watcher

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// requestApproval leaves a plan for somebody to agree to: on this terminal, or with novaplan approve.
func (w *watcher) requestApproval(p *planning.Proposal, verdict planner.Verdict) {
	w.pending = p
	for _, why := range verdict.Why {
		w.c.Notef("This waits for an answer: %s.", why)
	}
	w.pendingID = w.submitPending(p, verdict)
	if w.pendingID != "" && w.session.Local != nil {
		if why, _ := driftcontrol.LastDrop(w.session.Local.Record.State(), w.pendingID); why != "" {
			w.c.Notef("It was asked before: %s.", why)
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
		w.c.Notef("Type yes to do it, or save something else; from elsewhere: novaplan approve %s", w.pendingID)
	}
	w.answers.Listen()
}

// submitPending keeps the plan in the record, where novaplan approve finds it. It returns "" where that isn't possible:
// a record of an older version doesn't know such plans.
func (w *watcher) submitPending(p *planning.Proposal, verdict planner.Verdict) string {
	req := w.applyRequest(p, w.folder.ReadPaths())
	id, err := w.session.SubmitPlan(w.base, wire.SubmitRequest{
		Spec: req.Spec, Base: req.Base, Digest: req.Digest, By: req.By, Message: req.Message, Commit: req.Commit,
		Summary: summaryLine(p), Why: verdict.Why, Folder: w.dir,
	})
	if err != nil {
		return ""
	}
	return id
}

// summaryLine is the line with which the plan ends where it is shown.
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

// withdrawPending forgets the plan that waits, for a reason that the history shows.
func (w *watcher) withdrawPending(ctx context.Context, why string) {
	if w.pending != nil && w.pendingID != "" && w.session != nil {
		err := w.session.DropPlan(ctx, w.pendingID, why)
		if err != nil && api.AsError(err).Code != api.CodeNotFound { // it may be gone already
			w.c.Notef("Warning: %v", err)
		}
	}
	w.pending, w.pendingID = nil, ""
}

// pendingPollInterval is how often a plan that waits in the record is looked for there.
const pendingPollInterval = time.Second

// pendingTicks ticks while a plan waits in the record: somebody may have approved or dropped it.
func (w *watcher) pendingTicks() <-chan time.Time {
	if w.pending == nil || w.pendingID == "" || w.session == nil {
		return nil
	}
	return w.pendingPoll.C
}

// checkPending takes in that the plan which waited doesn't any more. What is still to be done tells why.
func (w *watcher) checkPending(ctx context.Context) {
	pending, err := w.session.PendingPlans(ctx)
	if err != nil || slices.ContainsFunc(pending.Plans, func(p wire.PendingPlan) bool { return p.ID == w.pendingID }) {
		return // whoever doesn't answer now is asked again
	}
	was, id := w.pending.Plan, w.pendingID
	w.pending, w.pendingID = nil, ""
	p, err := w.computePlan(ctx)
	switch {
	case err != nil:
		w.handleError(err)
		return
	case p.Plan.Base == was.Base && p.Plan.Digest == was.Digest:
		why := "plan " + id + " was dropped"
		if w.session.Local != nil {
			why = driftcontrol.DescribeDrop(w.session.Local.Record.State(), id)
		}
		w.c.Notef("Plan %s was dropped.%s", id, strings.TrimPrefix(why, "plan "+id+" was dropped"))
		w.folder.Tracker.VerdictFunc()(why)
		return
	case len(p.Plan.Operations)+len(p.Plan.Cancel) == 0:
		w.c.Notef("Plan %s was approved.", id)
	default:
		w.c.Notef("Plan %s doesn't wait any more: something else was applied.", id)
	}
	w.handlePlan(p, recheck)
}

// handleAnswer takes what somebody typed. Only a yes to the plan that is shown last does anything, and only a no takes
// that away: half of an answer to the plan before may be all that is left of it.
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
		w.withdrawPending(w.base, "somebody said no to it")
		w.folder.Tracker.VerdictFunc()("somebody said no to what it would change")
		w.c.Notef("Nothing was changed.")
		return
	case p != nil:
		w.c.Notef("%q is neither yes nor no: the plan still waits.", render.Printable(a.Text))
	case a.Text != "":
		w.c.Notef("No plan waits for an answer.")
	}
	w.answers.Listen()
}
