package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// offerTries is how often a plan is computed for an offer before the decision fails.
const offerTries = 5

// decideOffer decides about an unapproved spec, for driftcontrol.Actions.DecideOffer. It approves the spec if the
// policy allows that, and otherwise submits it as a pending plan. A spec of which no part can be applied is refused.
// meter may be nil.
func (c *Controller) decideOffer(
	ctx context.Context, o driftcontrol.Offer, terms driftcontrol.TermsFunc, meter driftcontrol.Meter,
) (out driftcontrol.Decision, err error) {
	defer func() {
		if o.Done != nil && !errors.Is(err, driftcontrol.ErrObsolete) {
			o.Done(out, err)
		}
	}()
	if err := c.checkLeader(); err != nil {
		return driftcontrol.Decision{}, err
	}
	if o.Seal != nil {
		o.Spec, err = o.Seal(o.Spec)
		if err != nil {
			return driftcontrol.Decision{}, fmt.Errorf("seal the secrets of %s: %w", o.Folder, err)
		}
	}
	d := offerDecider{c: c, meter: meter, fetch: &digestFetch{}}
	defer d.fetch.release(o)
	for try := 0; try < offerTries; try++ {
		scope := partOrWhole
		if try > offerTries/2 { // However many parts go ahead, the whole offer gets a decision in the end.
			scope = wholeOnly
		}
		d.policy, d.cutOff = terms()
		out, again, err := d.decide(ctx, o, scope)
		if err != nil || !again {
			return out, err
		}
		if resolved := d.fetch.takeResult(); resolved != nil { // The decision begins anew.
			o.Spec, try = resolved, -1
		}
	}
	return driftcontrol.Decision{}, fmt.Errorf("the plan for %s was stale %d times in a row", o.Folder, offerTries)
}

// offerScope says whether a part of an offer may be approved ahead of the rest.
type offerScope int

const (
	partOrWhole offerScope = iota
	wholeOnly
)

// offerDecider holds the conditions under which an offer is decided.
type offerDecider struct {
	c      *Controller
	policy planner.Policy
	cutOff string
	meter  driftcontrol.Meter
	fetch  *digestFetch
}

// plannedOffer is an offer with its plan.
type plannedOffer struct {
	driftcontrol.Offer
	before   state.State // the record when planning began
	proposed state.State // the record with the offered spec applied
	opts     plan.Options
	plan     *plan.Plan

	provenance *state.Provenance // may be nil
	objections []string          // those of Offer.Review
}

// approval returns the approval of the whole offer.
func (p *plannedOffer) approval() planner.Approval {
	return planner.Approval{
		Spec: withKnownDigests(p.Spec, p.proposed.Desired.Index), Options: p.opts,
		Base: p.plan.Base, Digest: p.plan.Digest, Provenance: p.provenance,
		By: p.By, Message: p.Message, Commit: p.Commit, Request: uuid.NewString(), Origin: p.Folder,
	}
}

// head returns the revision of the offer's stack when planning began.
func (p *plannedOffer) head() uint64 { return p.before.Head(p.Spec.TenantName()) }

// part returns the spec that an approval of the offer would put in force.
func (p *plannedOffer) part() *spec.Spec { return p.proposed.Part(p.Spec.TenantName()) }

// decide plans an offer and decides about it. again is true if it has to be planned again, because the plan became
// stale, a part of it was approved, or images were fetched.
func (d offerDecider) decide(
	ctx context.Context, o driftcontrol.Offer, scope offerScope,
) (out driftcontrol.Decision, again bool, err error) {
	p, err := d.planOffer(ctx, o)
	out = driftcontrol.Decision{Plan: p.plan, Revision: p.head()}
	// A refusal shows in the folder's status, whereas an error would be retried forever.
	if nothing, ok := errors.AsType[planner.NothingLeftError](err); ok {
		out.Refused = []plan.Message{{Code: plan.CodeEmptyFleet, Summary: nothing.Error(), Blocks: true}}
		return out, false, nil
	}
	if err != nil {
		return driftcontrol.Decision{}, false, err
	}
	if o.Check != nil {
		p.plan.Errors = append(p.plan.Errors, o.Check(p.plan)...)
	}
	if o.Review != nil {
		p.provenance, p.objections = o.Review(ctx, p.before, p.plan)
	}
	switch {
	case o.IsWithdrawn():
		return driftcontrol.Decision{}, false, driftcontrol.ErrObsolete
	case d.c.rec.State().Head(o.Spec.TenantName()) != p.head(): // The offer was reviewed against an older revision.
		return driftcontrol.Decision{}, true, nil
	case d.fetch.isNeeded(ctx, d.c, p):
		return driftcontrol.Decision{}, true, d.awaitDigests(ctx, p, scope)
	}
	same, err := isInForce(p.before, p.part())
	switch {
	case err != nil:
		return driftcontrol.Decision{}, false, err
	case same && p.before.Restoration.Lists(o.Spec.TenantName()) && p.plan.Blocked() == nil:
		scope = wholeOnly // Only an approval ends the hold, although the spec is in force.
	case same && len(p.proposed.Desired.Proposal.Conflicts) == 0 && !p.provenance.OrNone().Rewritten:
		out.Same = true
		noted := d.c.commitNote(ctx, noteOfSameSpec(p.before, p.approval()))
		out.Waiting, out.WaitReasons, err = d.submitRest(ctx, p)
		return out, false, errors.Join(noted, err)
	case o.WasInForce:
		return out, false, nil
	case p.plan.Blocked() != nil || len(p.plan.Errors) > 0 && p.plan.Empty():
		out.Refused = p.plan.Errors
		return out, false, nil
	}
	return d.approveOrSubmit(ctx, p, scope)
}

// planOffer computes an offer's plan. The result is never nil.
func (d offerDecider) planOffer(ctx context.Context, o driftcontrol.Offer) (p *plannedOffer, err error) {
	p = &plannedOffer{Offer: o, before: d.c.rec.State()}
	p.opts = drift.RepairOptions(p.before.Settings)
	begun := time.Now()
	p.plan, _, p.proposed, err = d.c.computePlan(ctx, forPlan, p.Spec, p.opts)
	if d.meter != nil {
		d.meter.Planned(driftcontrol.ForOffers, time.Since(begun), err)
	}
	return p, err
}

// approveOrSubmit is the part of decide for a plan that can be applied.
func (d offerDecider) approveOrSubmit(
	ctx context.Context, p *plannedOffer, scope offerScope,
) (out driftcontrol.Decision, again bool, err error) {
	a := p.approval()
	againstAll := d.reasonsToHoldAll(p)
	reasons := append(planner.Judge(p.plan, d.policy).Why, againstAll...)
	if len(reasons) == 0 {
		approved, err := d.c.Approve(ctx, a)
		if err != nil || approved.Stale {
			return driftcontrol.Decision{}, err == nil, err
		}
		return driftcontrol.Decision{
			Plan: approved.Plan, Revision: approved.Revision, Request: a.Request, Operations: approved.Operations,
		}, false, nil
	}
	if len(againstAll) == 0 && scope == partOrWhole {
		if tried, err := d.goAheadInPart(ctx, p); tried || err != nil {
			return driftcontrol.Decision{}, err == nil, err
		}
	}
	if head, ok := p.before.RevisionByNumber(p.head()); ok && len(againstAll) == 0 && head.Overrides() != "" {
		reasons = append(reasons, fmt.Sprintf("it replaces revision %d, which %s applied from elsewhere", head.Number,
			head.By))
	}
	reasons = append(reasons, planner.DescribeHeldModes(p.plan)...)
	out = driftcontrol.Decision{Plan: p.plan, Revision: p.head(), WaitReasons: reasons}
	id, err := planID(p.before, a)
	if err != nil {
		return out, false, err
	}
	if reason, at := driftcontrol.LastDrop(p.before, id); reason != "" && !p.Saved.IsZero() && p.Saved.Before(at) {
		out.Dropped = reason // A dropped plan is submitted again only after another save, not after a restart.
		return out, false, nil
	}
	out.Waiting, err = d.c.Submit(ctx, planner.Submitted{
		Approval: a, Summary: summarizePlan(p.plan), Why: reasons, Folder: p.Folder,
	})
	return out, false, err
}

// reasonsToHoldAll returns the reasons why no part of the offer may be approved automatically, whatever the policy.
func (d offerDecider) reasonsToHoldAll(p *plannedOffer) (reasons []string) {
	reasons = slices.Concat(objectToUndoing(p), objectToSameCommit(p), p.objections)
	outdated := describeOutdated(p.before, p.Offer)
	if outdated != "" && p.provenance.OrNone().Branch == "" { // The commits of a branch have an order of their own.
		reasons = append(reasons, outdated)
	}
	if len(reasons) > 0 && !p.provenance.OrNone().Rewritten && isOnlyResealed(p.before, p.part()) {
		reasons = nil
	}
	if d.cutOff != "" {
		reasons = append(reasons, d.cutOff)
	}
	return reasons
}

// isInForce reports whether s equals the applied spec.
func isInForce(st state.State, s *spec.Spec) (bool, error) {
	manifest, _, err := state.EncodeSpec(state.Storable(s, st.Level))
	if err != nil {
		return false, fmt.Errorf("offer: %w", err)
	}
	current, ok := st.RevisionByNumber(st.Head(s.TenantName()))
	if !ok || current.API || current.Digest == manifest.Digest {
		return ok && !current.API, nil
	}
	// An older version, or a command without a server, records the same files with other data for reviews.
	was := st.Part(s.TenantName())
	return (!current.ListsOutputs || slices.Equal(was.Outputs, s.Outputs)) &&
		encodeAlike(state.Storable(s, st.Level).WithoutReviewData(), was.WithoutReviewData()), nil
}

func encodeAlike(a, b *spec.Spec) bool {
	one, _, err := state.EncodeSpec(a)
	other, _, otherErr := state.EncodeSpec(b)
	return err == nil && otherErr == nil && one.Digest == other.Digest
}

// isOnlyResealed reports whether s is the applied spec, sealed under another key. Such a spec reverts nothing, however
// old its folder is.
func isOnlyResealed(st state.State, s *spec.Spec) bool {
	if st.Desired == nil || st.Desired.Spec == nil {
		return false
	}
	was := st.Part(s.TenantName())
	return encodeAlike(withoutCiphertext(withPasswordsOf(was, state.Storable(s, st.Level))), withoutCiphertext(was))
}

// withPasswordsOf returns a copy of s whose instances keep their passwords as those of was do, sealed or plain, if
// their metadata is the same otherwise.
func withPasswordsOf(was, s *spec.Spec) *spec.Spec {
	alike := *s
	alike.Instances = slices.Clone(s.Instances)
	for i := range min(len(was.Instances), len(s.Instances)) {
		if old, in := &was.Instances[i], &alike.Instances[i]; in.SameMetadata(old) {
			in.Metadata, in.AdminPass = old.Metadata, old.AdminPass
		}
	}
	return &alike
}

// withoutCiphertext returns a copy of s whose secrets keep only the HMACs by which they are compared. It has no
// outputs either, which the revisions of older versions lack.
func withoutCiphertext(s *spec.Spec) *spec.Spec {
	return s.WithoutReviewData().MapSecrets(func(secret spec.Secret) spec.Secret {
		secret.Sealed = nil
		return secret
	})
}

// describeOutdated returns an explanation if another spec was applied after the offer's folder was saved, and ""
// otherwise. A member whose copy of the folder lags behind must not revert the applied spec.
func describeOutdated(st state.State, o driftcontrol.Offer) string {
	current, ok := st.RevisionByNumber(st.Head(o.Spec.TenantName()))
	if !ok || o.Saved.IsZero() || !o.Saved.Before(current.At) {
		return ""
	}
	if current.By == o.By && current.Message == o.Message+partialSuffix {
		return "" // That revision was a part of the same offer.
	}
	return fmt.Sprintf("the folder was saved %s, before revision %d was applied by %s",
		o.Saved.UTC().Format(time.RFC3339), current.Number, current.By)
}

// folderMatches begins the reason why a superseded plan is dropped. The history has it, and it is read from there.
const folderMatches = "the folder matches the "

// dropSuperseded drops the pending plan of a folder that matches the applied spec again.
func (c *Controller) dropSuperseded(ctx context.Context, o driftcontrol.Offer) error {
	st := c.rec.State()
	for id, p := range st.Plans.All() {
		if p.From == o.Folder && p.Manifest.Stack == o.Spec.Stack {
			if err := c.Drop(ctx, id, folderMatches+"applied spec again", o.By); err != nil {
				return err
			}
		}
	}
	return nil
}

// summarizePlan describes a plan in one line.
func summarizePlan(p *plan.Plan) string {
	s, deferred := p.Summary, p.Deferred()
	text, ended := "", 0
	for i := range deferred {
		if deferred[i].Action == plan.ActTerminate {
			ended++
		}
	}
	isResize, resizes := map[string]bool{}, 0
	for i := range p.Operations {
		isResize[p.Operations[i].ID] = p.Operations[i].Action == state.Resize
	}
	for i := range p.Changes {
		ch := &p.Changes[i]
		if ch.Action == plan.ActRestart && slices.ContainsFunc(ch.Operations, func(id string) bool { return isResize[id] }) {
			resizes++
		}
	}
	for _, part := range []struct {
		n     int
		label string
	}{
		{s.Create, "to create"}, {s.Terminate, "to terminate"}, {s.Live + s.Cold, "to migrate"},
		{s.Evacuate, "to evacuate"},
		{s.Change, "to change"}, {resizes, "to resize"}, {s.Restart - resizes, "to restart"},
		{s.Interrupt, "interrupted"},
		{ended, "to terminate once idle"}, {len(deferred) - ended, "to change once idle"},
	} {
		if part.n > 0 {
			if text != "" {
				text += ", "
			}
			text += fmt.Sprintf("%d %s", part.n, part.label)
		}
	}
	switch {
	case text == "":
		return "only the record changes"
	case s.LostDisks == 1:
		text += ", 1 disk to the trash"
	case s.LostDisks > 1:
		text += fmt.Sprintf(", %d disks to the trash", s.LostDisks)
	}
	return text
}
