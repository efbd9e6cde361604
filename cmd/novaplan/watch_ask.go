package main

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
)

// ask leaves a plan for somebody to agree to: on this terminal, or with novaplan approve.
func (w *watching) ask(p *planned, verdict planner.Verdict) {
	w.waiting = p
	for _, why := range verdict.Why {
		w.c.note("This waits for an answer: %s.", why)
	}
	w.id = w.submit(p, verdict)
	if w.id != "" && w.session.local != nil {
		if why := reconcile.DroppedBefore(w.session.local.record.State(), w.id); why != "" {
			w.c.note("It was asked before: %s.", why)
		}
	}
	input := discardPiped
	if w.considered == 1 { // A script may answer the very first plan in advance.
		input = keepPiped
	}
	w.question = w.answers.ask(input)
	if w.id == "" {
		w.c.note("Type yes to do it, or save something else.")
	} else {
		w.c.note("Type yes to do it, or save something else; from elsewhere: novaplan approve %s", w.id)
	}
	w.answers.wanted()
}

// submit keeps the plan in the record, where novaplan approve finds it. It returns "" where that isn't possible: a
// record of an older version doesn't know such plans.
func (w *watching) submit(p *planned, verdict planner.Verdict) string {
	req := w.request(p, w.folder.readPaths())
	id, err := w.session.SubmitPlan(w.base, wire.SubmitRequest{
		Spec: req.Spec, Base: req.Base, Digest: req.Digest, By: req.By, Message: req.Message, Commit: req.Commit,
		Summary: summarized(p), Why: verdict.Why, Folder: w.dir,
	})
	if err != nil {
		return ""
	}
	return id
}

// summarized is the line with which the plan ends where it is shown.
func summarized(p *planned) string {
	var text bytes.Buffer
	if err := render.Plan(&text, p.plan, render.Options{Concise: true, Parallel: p.parallel()}); err != nil {
		return ""
	}
	for line := range strings.Lines(text.String()) {
		if summary, ok := strings.CutPrefix(line, "Plan: "); ok {
			return strings.TrimSpace(summary)
		}
	}
	return ""
}

// withdraw forgets the plan that waits, for a reason that the history shows.
func (w *watching) withdraw(ctx context.Context, why string) {
	if w.waiting != nil && w.id != "" && w.session != nil {
		err := w.session.DropPlan(ctx, w.id, why)
		if err != nil && api.AsError(err).Code != api.CodeNotFound { // it may be gone already
			w.c.note("Warning: %v", err)
		}
	}
	w.waiting, w.id = nil, ""
}

// decisionLook is how often a plan that waits in the record is looked for there.
const decisionLook = time.Second

// decided ticks while a plan waits in the record: somebody may have approved or dropped it.
func (w *watching) decided() <-chan time.Time {
	if w.waiting == nil || w.id == "" || w.session == nil {
		return nil
	}
	return w.decisions.C
}

// looked takes in that the plan which waited doesn't any more. What is still to be done tells why.
func (w *watching) looked(ctx context.Context) {
	pending, err := w.session.PendingPlans(ctx)
	if err != nil || slices.ContainsFunc(pending.Plans, func(p wire.PendingPlan) bool { return p.ID == w.id }) {
		return // whoever doesn't answer now is asked again
	}
	was, id := w.waiting.plan, w.id
	w.waiting, w.id = nil, ""
	p, err := w.compute(ctx)
	switch {
	case err != nil:
		w.trouble(err)
		return
	case p.plan.Base == was.Base && p.plan.Digest == was.Digest:
		why := "plan " + id + " was dropped"
		if w.session.local != nil {
			why = reconcile.WhyDropped(w.session.local.record.State(), id)
		}
		w.c.note("Plan %s was dropped.%s", id, strings.TrimPrefix(why, "plan "+id+" was dropped"))
		w.folder.good.judged()(why)
		return
	case len(p.plan.Operations)+len(p.plan.Cancel) == 0:
		w.c.note("Plan %s was approved.", id)
	default:
		w.c.note("Plan %s doesn't wait any more: something else was applied.", id)
	}
	w.consider(p, recheck)
}

// answered takes what somebody typed. Only a yes to the plan that is shown last does anything, and only a no takes that
// away: half of an answer to the plan before may be all that is left of it.
func (w *watching) answered(a typedLine) {
	p := w.waiting
	switch {
	case p != nil && a.question != w.question:
		w.c.note("%q was typed at the plan before this one, and doesn't count for it. Type yes to do this one.",
			printable(a.text))
	case p != nil && a.text == "yes":
		w.carryOut(p)
		return
	case p != nil && (a.text == "no" || a.text == "n"):
		w.withdraw(w.base, "somebody said no to it")
		w.folder.good.judged()("somebody said no to what it would change")
		w.c.note("Nothing was changed.")
		return
	case p != nil:
		w.c.note("%q is neither yes nor no: the plan still waits.", printable(a.text))
	case a.text != "":
		w.c.note("No plan waits for an answer.")
	}
	w.answers.wanted()
}

// share is take, but for what somebody else may do while a folder is watched: then the process that watches does it.
func share(ctx context.Context, p place, opts reconcile.Options) (*session, error) {
	if err := p.checkExists(); err != nil {
		return nil, err
	}
	if p.server == nil {
		if s := dial(ctx, p); s != nil && s.identity.Command == "watch" {
			return s, nil
		} else if s != nil {
			_ = s.close() // nothing was asked of it
		}
	}
	return take(ctx, p, cluster.Options{}, opts)
}
