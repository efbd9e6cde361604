package reconcile

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

const (
	// briefFetch is how long the new modes of hosts wait for the images of their offer.
	briefFetch = 2 * time.Second
	// fetchLingers is how long a download goes on without its offer. A newer offer that has the same image joins it
	// meanwhile, since concurrent calls of Options.Contents share their work.
	fetchLingers = 5 * time.Minute
)

// digestFetch fetches the images whose digests an offer lacks, in the background and at most once for each decision.
type digestFetch struct {
	cancel   context.CancelFunc // nil until it begins
	result   chan *spec.Spec
	resolved *spec.Spec // received from result, and not yet taken
	hasEnded bool
}

// isNeeded reports whether the decision has to wait for images, and begins to fetch them if so.
func (f *digestFetch) isNeeded(ctx context.Context, c *Controller, p *plannedOffer) bool {
	if c.opts.Contents == nil || f.hasEnded || len(unknownImages(p.Spec, p.plan)) == 0 {
		return false
	}
	if f.cancel == nil {
		ctx, f.cancel = context.WithCancel(ctx)
		f.result = make(chan *spec.Spec, 1)
		desired, unknown := p.Spec, p.plan
		go func() { f.result <- c.resolveImageDigests(ctx, desired, unknown) }()
	}
	return true
}

// await waits for the end of the fetch or for limit, which may be nil. It fails once the offer is superseded.
func (f *digestFetch) await(ctx context.Context, o driftcontrol.Offer, limit <-chan time.Time) error {
	select {
	case f.resolved = <-f.result:
		f.hasEnded = true
	case <-limit:
	case <-o.Superseded:
		return driftcontrol.ErrObsolete
	case <-ctx.Done():
	}
	return ctx.Err()
}

// takeResult returns the spec with its digests once after the fetch has ended, and otherwise nil.
func (f *digestFetch) takeResult() (resolved *spec.Spec) {
	resolved, f.resolved = f.resolved, nil
	return resolved
}

// release is called at the end of the decision.
func (f *digestFetch) release(o driftcontrol.Offer) {
	switch {
	case f.cancel == nil:
	case f.hasEnded, o.IsWithdrawn():
		f.cancel()
	default:
		time.AfterFunc(fetchLingers, f.cancel)
	}
}

// awaitDigests waits for the images of an offer. If they take long, it lets the new modes of hosts go ahead instead,
// if there are any. Either way the offer has to be planned again.
func (d offerDecider) awaitDigests(ctx context.Context, p *plannedOffer, scope offerScope) error {
	if err := d.fetch.await(ctx, p.Offer, time.After(briefFetch)); err != nil || d.fetch.hasEnded {
		return err
	}
	if scope == partOrWhole && !p.WasInForce && p.plan.Blocked() == nil && len(d.reasonsToHoldAll(p)) == 0 {
		if tried, err := d.c.approveModes(ctx, p.approval(), p.plan, d.policy); tried || err != nil {
			return err
		}
	}
	return d.fetch.await(ctx, p.Offer, nil)
}
