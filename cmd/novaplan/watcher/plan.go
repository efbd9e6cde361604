package watcher

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/images"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// trigger is the reason why a plan is computed.
type trigger int

const (
	newSpec trigger = iota // a spec was saved, or its plan went stale before it was approved
	recheck                // nothing was saved since the last plan
)

// handleSave takes in a folder that settled on something else.
func (w *watcher) handleSave(ctx context.Context, folder watch.Folder) {
	w.retry.Reset()
	w.recordOnlyChanges = ""
	s, err := w.folder.Update(ctx, folder)
	w.handleSpec(ctx, s, err)
}

// handleSpec goes on with what the folder says; nil: nothing new.
func (w *watcher) handleSpec(ctx context.Context, s *spec.Spec, err error) {
	if err == nil && s != nil {
		was := w.recordFiles
		w.checkRecordFiles(ctx) // with another folder in the place of this one, that is what was saved
		if err = w.missingRecordError(); err != nil && w.recordFiles != was {
			return // it was said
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
	}
}

// ensureSession reaches the controller of the hosts that s is about.
func (w *watcher) ensureSession(ctx context.Context, s *spec.Spec) error {
	p := connect.LocateSpec(w.c, w.dir, s, w.opts.Simulate, "watch")
	if err := images.NewIdentifier(w.c).Identify(ctx, s, p.Mode()); err != nil {
		return err
	}
	p.FolderStatus = func() *wire.Folder { return w.folder.Tracker.Status().ToWire(w.dir) }
	switch {
	case w.session == nil:
	case p.Simulate != w.location.Simulate:
		return fmt.Errorf("the hosts were %s ones and are %s ones now; that is another fleet, "+
			"with a record of its own: start novaplan watch again",
			w.location.Mode(), p.Mode())
	case w.active == nil && !slices.Equal(p.Networks, w.location.Networks): // what simulated hosts have
		w.closeSession()
	default:
		return nil
	}
	if err := w.rewriteIfRemoved(p); err != nil {
		return err
	}
	var err error
	if w.session, err = w.openSession(ctx, p); err != nil {
		return err
	}
	w.location = p
	return nil
}

// handleError says what went wrong around the spec, and tries again later.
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

// handleRetry is the try after something went wrong.
func (w *watcher) handleRetry(ctx context.Context) {
	switch {
	case w.folder.CanRetry():
		s, err := w.folder.Read(ctx)
		w.handleSpec(ctx, s, err)
	case w.folder.Tracker.LastGood != nil && w.session != nil && w.active == nil && w.pending == nil:
		w.replan(ctx, recheck)
	}
}

// replan asks what the good spec needs, and does it, or asks. again: nothing was saved since the last plan.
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
	// the key may be another one next time
	p := &planning.Proposal{Session: w.session, Spec: seal.Apart(w.folder.Tracker.LastGood), Location: w.location}
	err := p.PrepareRequest(ctx, secrets.ForApply)
	if err == nil {
		p.Plan, err = p.ComputePlan(ctx)
	}
	if err == nil && !p.Location.Simulate &&
		images.NewIdentifier(w.c).FetchUnknown(ctx, p.Spec, w.folder.Tracker.LastGood.Images, p.Plan) {
		if err = p.PrepareRequest(ctx, secrets.ForApply); err == nil {
			p.Plan, err = p.ComputePlan(ctx)
		}
	}
	if err == nil {
		specdir.RefuseMisnamed(p.Plan, w.folder.Misnamed)
	}
	return p, err
}

// handlePlan decides what becomes of a plan.
func (w *watcher) handlePlan(p *planning.Proposal, cause trigger) {
	w.planCount++
	if w.active != nil && len(p.Plan.Operations)+len(p.Plan.Cancel) == 0 && sameSpec(p, w.active.p) {
		return // it is what is being carried out
	}
	if cause == recheck && w.pending != nil && w.pending.Plan.Base == p.Plan.Base &&
		w.pending.Plan.Digest == p.Plan.Digest {
		return // it was shown, and waits
	}
	if cause == recheck && p.Plan.Empty() && !p.Plan.Blocked() {
		w.applied = p.Spec
		w.folder.Tracker.ClearVerdict() // what was dropped is no difference any more
		w.retry.Reset()
		w.c.Notef("The fleet matches the spec.")
		return
	}
	w.showPlan(p)
	verdict := judge(p.Plan, w.opts.policy())
	switch {
	case len(p.Plan.Refused()) > 0, p.Plan.Blocked() && p.Plan.Empty():
		// A spec of which nothing can be done doesn't come into force: the last good one stays.
		w.withdrawPending(context.WithoutCancel(w.base), "what was saved since can't be done")
		w.folder.Tracker.Refuse(reload.DescribeRefusal(p.Plan))
		w.c.Notef("Nothing was done.")
	case cause == recheck && w.retry.HasFailed():
		w.c.Notef("Tried again in %v, or at the next save.", w.retry.Schedule())
	case verdict.Auto:
		w.startApply(p)
	case w.applySafePart(p):
	default:
		w.requestApproval(p, verdict)
	}
}

func sameSpec(a, b *planning.Proposal) bool {
	return slices.EqualFunc(a.Request.Spec.Chunks, b.Request.Spec.Chunks, func(x, y wire.Chunk) bool {
		return x.Digest == y.Digest
	})
}

func (w *watcher) showPlan(p *planning.Proposal) {
	if err := p.Show(w.c, &planning.Options{}); err != nil {
		w.c.PrintError(err)
	}
	if n := len(p.Plan.Cancel); n > 0 {
		w.c.Notef("Withdrawn: %d of the operations that were approved before and not begun.", n)
	}
}
