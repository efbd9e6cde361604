package watcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// trigger is the reason why a plan is computed.
type trigger int

const (
	newSpec trigger = iota // a spec was saved, or its plan went stale before it was approved
	recheck                // nothing was saved since the last plan
)

// handleSave handles new content of the folder.
func (w *watcher) handleSave(ctx context.Context, folder watch.Folder) {
	w.retry.Reset()
	w.recordOnlyChanges = ""
	s, err := w.folder.Update(ctx, folder)
	w.handleSpec(ctx, s, err)
}

// handleSpec accepts and plans a spec that was read, or reports err. A nil spec means that there is nothing new.
func (w *watcher) handleSpec(ctx context.Context, s *spec.Spec, err error) {
	if err == nil && s != nil {
		was := w.recordFiles
		w.checkRecordFiles(ctx) // The save may have replaced the whole folder.
		if err = w.missingRecordError(); err != nil && w.recordFiles != was {
			return // checkRecordFiles has reported it.
		}
	}
	if err == nil && s != nil {
		err = w.ensureSession(ctx, s)
	}
	switch {
	case err != nil:
		w.handleError(err)
	case s != nil:
		w.folder.Accept(s)
		w.replan(ctx, newSpec)
	case w.folder.HasMistakes():
		w.retry.Schedule()
	}
}

// ensureSession identifies the images of s, and opens a session for its record unless a suitable one is open.
func (w *watcher) ensureSession(ctx context.Context, s *spec.Spec) error {
	loc := connect.LocateSpec(w.c, w.dir, s, w.opts.Simulate, "watch")
	if err := planning.NewIdentifier(w.c, loc, w.session).Identify(ctx, s, loc.Mode()); err != nil {
		return err
	}
	loc.FolderStatus = func() *wire.Folder { return w.folder.Status(w.dir) }
	switch elsewhere := connect.CheckSameFleet(w.location.Server, loc.Server); {
	case w.session == nil:
	case elsewhere != nil:
		return elsewhere
	case loc.Stack() != w.location.Stack() && (s.Tenant || w.session.Stack != ""):
		return &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
			"the folder was of stack %s and is of stack %s now; if that is meant, start novaplan watch again",
			w.location.Stack(), loc.Stack())}
	case loc.Simulate != w.location.Simulate:
		return fmt.Errorf("the hosts were %s ones and are %s ones now; that is another fleet, "+
			"with a record of its own: start novaplan watch again",
			w.location.Mode(), loc.Mode())
	case w.active == nil && !slices.Equal(loc.Networks, w.location.Networks):
		// Simulated hosts get their networks when they are opened.
		w.closeSession()
	default:
		return nil
	}
	if err := w.rewriteIfRemoved(loc); err != nil {
		return err
	}
	var err error
	w.session, err = w.openSession(ctx, loc)
	if err != nil {
		return err
	}
	w.location = loc
	return nil
}

// handleError reports an error, and schedules a retry unless it is permanent.
func (w *watcher) handleError(err error) {
	if errors.Is(err, context.Canceled) {
		return // Ctrl-C
	}
	w.folder.Tracker.Refuse(reload.DescribeError(err))
	w.c.PrintError(err)
	if reload.IsPermanent(err) {
		w.c.Notef("%s", w.folder.Tracker.UnchangedNote())
		return
	}
	w.c.Notef("%s The next try is in %v, or at the next save.", w.folder.Tracker.UnchangedNote(), w.retry.Schedule())
}

// handleRetry reads the folder or plans again after a failure.
func (w *watcher) handleRetry(ctx context.Context) {
	switch {
	case w.folder.CanRetry():
		s, err := w.folder.Read(ctx)
		w.handleSpec(ctx, s, err)
	case w.folder.Tracker.LastGood != nil && w.session != nil && w.active == nil && w.pending == nil:
		w.replan(ctx, recheck)
	}
}

// replan computes and handles a plan for the last good spec.
func (w *watcher) replan(ctx context.Context, cause trigger) {
	err := w.missingRecordError()
	var p *planning.Proposal
	if err == nil {
		p, err = w.computePlan(ctx)
	}
	if err != nil {
		w.handleError(err)
		return
	}
	w.handlePlan(p, cause)
}

func (w *watcher) computePlan(ctx context.Context) (*planning.Proposal, error) {
	// Seal a copy, because the key may have changed by the next plan.
	p := &planning.Proposal{Session: w.session, Spec: seal.CloneSpec(w.folder.Tracker.LastGood), Location: w.location}
	p.Checkout, p.Inputs = new(w.folder.Checkout()), w.folder.Inputs
	plan := func() (err error) {
		if err = p.PrepareRequest(ctx, secrets.ForApply); err == nil {
			p.Plan, err = p.ComputePlan(ctx)
		}
		return err
	}
	err := plan()
	if err == nil && !p.Location.Simulate &&
		images.NewIdentifier(w.c).FetchUnknown(ctx, p.Spec, w.folder.Tracker.LastGood.Images, p.Plan) {
		err = plan()
	}
	if err == nil && needsPerson(p) {
		p.Request.Options.LeaveHalted = true
		p.Plan, err = p.ComputePlan(ctx)
	}
	if err == nil {
		err = p.CheckSources(ctx, w.c, plan)
	}
	if err == nil {
		specdir.RefuseMisnamed(p.Plan, w.folder.Misnamed)
		err = p.ReviewCheckout(ctx)
	}
	if err == nil && len(p.Plan.Refused()) == 0 { // Even before approval, which may come from another machine.
		err = p.UploadImages(ctx, w.c)
	}
	return p, err
}

// needsPerson reports whether a plan may go on with a rollout that a guest has halted, undo edits made by hand, or
// create empty what a lost fleet has backed up. No watcher does that by itself.
func needsPerson(p *planning.Proposal) bool {
	concerns := func(m wire.Message) bool {
		return m.Code == plan.CodeHalted || m.Code == plan.CodeHandEdit || m.Code == plan.CodeNotRestored
	}
	undoes := func(c wire.Change) bool { return c.Reason.Code == plan.ReasonFoundChanged }
	return !p.Request.Options.LeaveHalted &&
		(slices.ContainsFunc(p.Plan.Warnings, concerns) || slices.ContainsFunc(p.Plan.Changes, undoes))
}

// handlePlan shows a plan, and then applies it, applies its safe part, asks for approval or refuses it.
func (w *watcher) handlePlan(p *planning.Proposal, cause trigger) {
	w.planCount++
	w.refusalPoll = nil
	objections := p.Standing.Objections(p.Effect())
	if w.active != nil && len(p.Plan.Operations)+len(p.Plan.Cancel)+len(objections) == 0 && sameSpec(p, w.active.p) {
		return // This spec is being applied already.
	}
	if cause == recheck && w.pending != nil && w.pending.Plan.Base == p.Plan.Base &&
		w.pending.Plan.Digest == p.Plan.Digest {
		return // This plan was shown and is pending.
	}
	if cause == recheck && p.Plan.Empty() && !p.Plan.Blocked() && len(objections) == 0 {
		w.applied = p.Spec
		w.folder.Tracker.ClearVerdict() // A dropped plan no longer matters.
		w.retry.Reset()
		if len(p.Plan.LeftAsTheyAre()) == 0 && p.Plan.Summary.Unseen == 0 {
			w.c.Notef("The fleet matches the spec.")
		} else {
			w.showPlan(p)
		}
		return
	}
	w.showPlan(p)
	apply.NoteOverride(w.base, w.c, p)
	verdict := judge(p.Plan, w.opts.policy())
	switch {
	case p.Plan.InForce:
		w.withdrawPending(context.WithoutCancel(w.base), "the folder matches the applied spec again")
		w.c.Notef("The spec is applied, but not reached. The work goes on once it is possible.")
	case isRefused(p.Plan):
		// A spec that is blocked entirely is not recorded, so the last good one stays applied.
		w.withdrawPending(context.WithoutCancel(w.base), "what was saved since can't be done")
		w.folder.Tracker.VerdictFunc()(reload.DescribeRefusal(p.Plan))
		w.refused, w.refusalPoll = p.Plan, time.After(cmp.Or(w.opts.ObserveInterval, driftcontrol.DefaultInterval))
		w.c.Notef("Nothing was done.")
	case cause == recheck && w.retry.HasFailed():
		w.c.Notef("Tried again in %v, or at the next save.", w.retry.Schedule())
	case len(objections) > 0:
		w.requestApproval(p, planner.Verdict{Why: append(objections, verdict.Why...)})
	case verdict.Auto:
		w.startApply(p)
	case w.applySafePart(p), w.applyModes(p), w.withdrawSuperseded(p):
	default:
		w.requestApproval(p, verdict)
	}
}

// isRefused reports whether no part of a plan's spec can come into force.
func isRefused(p *wire.Plan) bool {
	return !p.InForce && (len(p.Refused()) > 0 || p.Blocked() && p.Empty())
}

// checkRefusal plans a refused spec again, because the cause may have ended without a save. It is silent until then.
func (w *watcher) checkRefusal(ctx context.Context) {
	if w.refusalPoll == nil || w.folder.Tracker.IsInvalid() {
		return
	}
	w.refusalPoll = time.After(cmp.Or(w.opts.ObserveInterval, driftcontrol.DefaultInterval))
	if w.session == nil || w.missingRecordError() != nil {
		return
	}
	p, err := w.computePlan(ctx)
	if err != nil || isRefused(p.Plan) {
		return
	}
	// A plan that has the same error and now something to do as well only shows what others have changed.
	if p.Plan.Blocked() && !p.Plan.InForce && reload.DescribeRefusal(p.Plan) == reload.DescribeRefusal(w.refused) {
		return
	}
	if p.Plan.Base != w.refused.Base && p.Standing.Overridden == "" {
		p.Standing.Overridden = "another spec was applied since this one was saved"
	}
	w.folder.Tracker.ClearVerdict()
	w.c.Notef("The spec is no longer refused.")
	w.handlePlan(p, newSpec)
}

func sameSpec(a, b *planning.Proposal) bool {
	return slices.EqualFunc(a.Request.Spec.Chunks, b.Request.Spec.Chunks, func(x, y wire.Chunk) bool {
		return x.Digest == y.Digest
	})
}

func (w *watcher) showPlan(p *planning.Proposal) {
	w.rememberShown(p.Plan)
	if err := p.Show(w.c, &planning.Options{Said: &w.said}); err != nil {
		w.c.PrintError(err)
	}
	if n := len(p.Plan.Cancel); n > 0 {
		w.c.Notef("Withdrawn: %d of the operations that were approved before and not begun.", n)
	}
}
