package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// watching keeps a fleet as the spec in a folder says. One goroutine uses it.
type watching struct {
	c       *cli
	dir     string // absolute
	flags   *watchFlags
	folder  *folderReader
	base    context.Context // of what goes on after the first Ctrl-C
	connect func(context.Context, place) (*session, error)

	place   place
	session *session   // nil: nothing good was there yet, or nobody could be reached
	noted   string     // of a part that went ahead: what it changed in the record only, since the last save
	applied *spec.Spec // that the fleet matched last; nil: not known

	kept   reconcile.Record    // that was open last: what it held, though its files be gone
	keptIn string              // its folder
	is     cluster.Whereabouts // of the record's files, as it was said last
	looks  *time.Ticker        // at them

	work       *work    // what is being carried out; nil: nothing
	waiting    *planned // what waits for an answer; nil: nothing
	id         string   // under which it waits in the record; "": it doesn't
	question   int      // at which an answer to it is typed
	considered int      // plans so far
	// decisions says when to look whether it still does.
	decisions *time.Ticker
	cutOff    bool   // something was left undone by an interruption
	lines     *lines // what happens to operations
	stands    latest // how the fleet stands
	told      stood  // of that
	answers   *answers
	retry     *backoff
}

func (w *watching) close() {
	if w.work != nil {
		w.work.leave()
	}
	w.hangUp()
}

func (w *watching) hangUp() {
	if w.session != nil {
		if w.session.local != nil {
			w.kept, w.keptIn = w.session.local.record, w.place.record()
		}
		_ = w.session.close() // what was acknowledged is on disk
		w.session = nil
	}
}

// changed takes in a folder that settled on something else.
func (w *watching) changed(ctx context.Context, folder watch.Folder) {
	w.retry.reset()
	w.noted = ""
	s, err := w.folder.settled(ctx, folder)
	w.take(ctx, s, err)
}

// take goes on with what the folder says; nil: nothing new.
func (w *watching) take(ctx context.Context, s *spec.Spec, err error) {
	if err == nil && s != nil {
		was := w.is
		w.look(ctx) // with another folder in the place of this one, that is what was saved
		if err = w.astray(); err != nil && w.is != was {
			return // it was said
		}
	}
	if err == nil && s != nil {
		err = w.open(ctx, s)
	}
	switch {
	case err != nil:
		w.trouble(err)
	case s != nil:
		w.folder.accept(s)
		w.plan(ctx, newSpec)
	}
}

// open reaches the controller of the hosts that s is about.
func (w *watching) open(ctx context.Context, s *spec.Spec) error {
	p := w.c.placeOf(w.dir, s, w.flags.simulate, "watch")
	if err := w.c.contents().identifyAll(ctx, s, p.mode()); err != nil {
		return err
	}
	p.folder = func() *wire.Folder { return w.folder.good.standing().wire(w.dir) }
	switch {
	case w.session == nil:
	case p.simulate != w.place.simulate:
		return fmt.Errorf("the hosts were %s ones and are %s ones now; that is another fleet, "+
			"with a record of its own: start novaplan watch again",
			w.place.mode(), p.mode())
	case w.work == nil && !slices.Equal(p.networks, w.place.networks): // what simulated hosts have
		w.hangUp()
	default:
		return nil
	}
	if err := w.rewrite(p); err != nil {
		return err
	}
	var err error
	if w.session, err = w.connect(ctx, p); err != nil {
		return err
	}
	w.place = p
	return nil
}

// trouble says what went wrong around the spec, and tries again later.
func (w *watching) trouble(err error) {
	if errors.Is(err, context.Canceled) {
		return // Ctrl-C
	}
	w.folder.good.refuse(problemOfError(err))
	w.c.fail(err)
	if hopeless(err) {
		w.c.note("%s", w.folder.good.kept())
		return
	}
	w.c.note("%s The next try is in %v, or at the next save.", w.folder.good.kept(), w.retry.later())
}

// hopeless: the folder says something that can't be meant for here, however often it is tried.
func hopeless(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == api.CodeInvalid
}

// again is the try after something went wrong.
func (w *watching) again(ctx context.Context) {
	switch {
	case w.folder.retriable():
		s, err := w.folder.read(ctx)
		w.take(ctx, s, err)
	case w.folder.good.spec != nil && w.session != nil && w.work == nil && w.waiting == nil:
		w.plan(ctx, recheck)
	}
}

// plan asks what the good spec needs, and does it, or asks. again: nothing was saved since the last plan.
func (w *watching) plan(ctx context.Context, cause trigger) {
	err := w.astray()
	var p *planned
	if err == nil {
		p, err = w.compute(ctx)
	}
	if err != nil {
		w.trouble(err)
		return
	}
	w.consider(p, cause)
}

func (w *watching) compute(ctx context.Context) (*planned, error) {
	// the key may be another one next time
	p := &planned{session: w.session, spec: seal.Apart(w.folder.good.spec), place: w.place}
	err := p.send(ctx, keyToKeep)
	if err == nil {
		p.plan, err = p.compute(ctx)
	}
	if err == nil && !p.place.simulate && w.c.contents().fetchUnknown(ctx, p.spec, w.folder.good.spec.Images, p.plan) {
		if err = p.send(ctx, keyToKeep); err == nil {
			p.plan, err = p.compute(ctx)
		}
	}
	if err == nil {
		refuseMisnamed(p.plan, w.folder.beside)
	}
	return p, err
}

// consider decides what becomes of a plan.
func (w *watching) consider(p *planned, cause trigger) {
	w.considered++
	if w.work != nil && len(p.plan.Operations)+len(p.plan.Cancel) == 0 && sameSpec(p, w.work.p) {
		return // it is what is being carried out
	}
	if cause == recheck && w.waiting != nil && w.waiting.plan.Base == p.plan.Base &&
		w.waiting.plan.Digest == p.plan.Digest {
		return // it was shown, and waits
	}
	if cause == recheck && p.plan.Empty() && !p.plan.Blocked() {
		w.applied = p.spec
		w.folder.good.forget() // what was dropped is no difference any more
		w.retry.reset()
		w.c.note("The fleet matches the spec.")
		return
	}
	w.show(p)
	verdict := judge(p.plan, w.flags.policy())
	switch {
	case len(p.plan.Refused()) > 0, p.plan.Blocked() && p.plan.Empty():
		// A spec of which nothing can be done doesn't come into force: the last good one stays.
		w.withdraw(context.WithoutCancel(w.base), "what was saved since can't be done")
		w.folder.good.refuse(refusalOf(p.plan))
		w.c.note("Nothing was done.")
	case cause == recheck && w.retry.waits():
		w.c.note("Tried again in %v, or at the next save.", w.retry.later())
	case verdict.Auto:
		w.carryOut(p)
	case w.partly(p):
	default:
		w.ask(p, verdict)
	}
}

// refusalOf is why nothing of a plan can be done.
func refusalOf(p *wire.Plan) string {
	for _, m := range slices.Concat(p.Refused(), p.Errors) {
		return explained(problemAt(m.Summary, spec.Source(m.Source)), m.Detail...)
	}
	return "nothing of it can be done"
}

// problemAt is what is wrong with a spec, and where.
func problemAt(problem string, at spec.Source) string {
	switch {
	case at.File == "":
		return problem
	case at.Line == 0:
		return at.File + ": " + problem
	}
	return fmt.Sprintf("%s:%d: %s", at.File, at.Line, problem)
}

func sameSpec(a, b *planned) bool {
	return slices.EqualFunc(a.request.Spec.Chunks, b.request.Spec.Chunks, func(x, y wire.Chunk) bool {
		return x.Digest == y.Digest
	})
}

func (w *watching) show(p *planned) {
	if err := p.show(w.c, &planFlags{}); err != nil {
		w.c.fail(err)
	}
	if n := len(p.plan.Cancel); n > 0 {
		w.c.note("Withdrawn: %d of the operations that were approved before and not begun.", n)
	}
}

// trigger is the reason why a plan is computed.
type trigger int

const (
	newSpec trigger = iota // a spec was saved, or its plan went stale before it was approved
	recheck                // nothing was saved since the last plan
)
