package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/spec"
)

// Offer is a spec from a watched folder that has not been approved yet.
type Offer struct {
	Spec *spec.Spec // with its secrets sealed, unless Seal is set
	// Seal, if not nil, returns a copy of the spec with its secrets sealed under the current key. Sealing is deferred
	// because an offer may wait until this member leads, and the key may change meanwhile.
	Seal    func(*spec.Spec) (*spec.Spec, error)
	By      string // the identity that watches the folder
	Message string
	Commit  string    // the folder's git commit, if any
	Folder  string    // the folder that the spec was read from
	Saved   time.Time // when the newest file arrived, regardless of its mtime; zero if unknown
	// Objects, if not nil, returns further errors for the offer's plan, beyond the planner's own.
	Objects func(*planner.Plan) []planner.Message
	Done    func(Offered, error)
}

// Offered is the decision about an Offer. If none of Same, Refused, Waiting and Dropped is set, the offer was approved.
type Offered struct {
	Plan     *planner.Plan // may be nil
	Same     bool          // the spec is already in force
	Refused  []planner.Message
	Waiting  string   // ID of the pending plan
	Why      []string // the reasons why the plan needs approval, one clause each
	Dropped  string   // why the pending plan was dropped; usually follows a result with Waiting
	Revision uint64   // the revision now in force
	Request  string   // request ID of the approval, by which its operations can be followed
	// Operations lists the approved operations and those that were already open.
	Operations []string
}

// Offers holds the newest offer until the drift controller takes it. A new offer replaces the previous one, which is
// out of date by then. It is safe for concurrent use.
type Offers struct {
	wake      chan struct{}
	mu        sync.Mutex
	next      *Offer
	failures  int       // how often deciding about next has failed
	notBefore time.Time // earliest time for the next try
	// refusedAt is set if next was refused. It is judged again when the version changes.
	refusedAt *recordVersion
	// submitted is set while next is a pending plan.
	submitted *submission
}

// submission identifies the pending plan of an offer.
type submission struct {
	plan     string // ID of the plan
	revision uint64 // revision in force when the plan was submitted
	policy   planner.Policy
}

// recordVersion identifies the state of the record against which an offer was judged.
type recordVersion struct {
	revision      uint64 // revision in force
	idleApprovals uint64 // state.Approvals when the record last had no open operation
}

// NewOffers returns an empty queue.
func NewOffers() *Offers { return &Offers{wake: make(chan struct{}, 1)} }

// Put queues an offer, replacing the previous one.
func (o *Offers) Put(offer Offer) {
	o.mu.Lock()
	o.next, o.failures, o.notBefore, o.refusedAt, o.submitted = &offer, 0, time.Time{}, nil, nil
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Again makes a refused offer due again, although the record has not changed.
func (o *Offers) Again() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refusedAt = nil
}

// due returns when the queued offer should be judged, or the zero time if there is none or it is waiting for a change.
func (o *Offers) due(now time.Time, version recordVersion) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.next == nil, o.submitted != nil, o.refusedAt != nil && *o.refusedAt == version:
		return time.Time{}
	case o.notBefore.After(now):
		return o.notBefore
	}
	return now
}

func (o *Offers) take(now time.Time, version recordVersion) (Offer, bool) {
	if at := o.due(now, version); at.IsZero() || at.After(now) {
		return Offer{}, false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	offer := *o.next
	o.next, o.refusedAt = nil, nil
	return offer, true
}

// The backoff after an error doubles from minOfferBackoff to maxOfferBackoff. A new offer resets it.
const (
	minOfferBackoff = time.Second
	maxOfferBackoff = time.Minute
)

// requeueFailed queues an offer again after an error, unless there is a newer one.
func (o *Offers) requeueFailed(offer Offer, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next != nil {
		return
	}
	o.next = &offer
	o.notBefore = now.Add(min(minOfferBackoff<<min(o.failures, 10), maxOfferBackoff))
	o.failures++
}

// requeueRefused keeps a refused offer, unless there is a newer one. It is judged again when another revision is in
// force or the open operations have ended.
func (o *Offers) requeueRefused(offer Offer, version recordVersion) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		o.next, o.refusedAt = &offer, &version
	}
}

// requeueSubmitted keeps an offer while its plan is pending, unless there is a newer one.
func (o *Offers) requeueSubmitted(offer Offer, as submission) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		o.next, o.submitted = &offer, &as
	}
}

// checkSubmission follows up on the offer's pending plan. If the plan was dropped, the offer is dropped too and its
// Done is called. The offer is judged again if the policy has changed, or if a new revision has displaced the plan,
// because that revision may come from another source.
func (o *Offers) checkSubmission(st state.State, policy planner.Policy) {
	if offer, plan := o.updateSubmission(st, policy); plan != "" && offer.Done != nil {
		offer.Done(Offered{Revision: st.Revision, Dropped: WhyDropped(st, plan)}, nil)
	}
}

// updateSubmission is the locked part of checkSubmission. It returns the dropped offer and the ID of its plan, or "" if
// none was dropped.
func (o *Offers) updateSubmission(st state.State, policy planner.Policy) (offer Offer, plan string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.submitted == nil {
		return Offer{}, ""
	}
	was := *o.submitted
	_, waits := st.Plans.Get(was.plan)
	if waits && was.policy == policy {
		return Offer{}, ""
	}
	o.submitted = nil
	if waits || st.Revision != was.revision {
		return Offer{}, ""
	}
	offer, o.next = *o.next, nil
	return offer, was.plan
}

// WhyDropped describes a plan that is known to be dropped, with the user and the reason if the history has them.
func WhyDropped(st state.State, plan string) string {
	text, _ := LastDrop(st, plan)
	return cmp.Or(text, "plan "+plan+" was dropped")
}

// LastDrop describes who last dropped a plan and why, and returns when. The text is empty if the history has no such
// event.
func LastDrop(st state.State, plan string) (text string, at time.Time) {
	last := uint64(0)
	for _, e := range st.History.All() {
		if said, ok := strings.CutPrefix(e.Message, "plan "+plan+" dropped"); ok && e.Kind == "plan" && e.Seq >= last {
			last, at, text = e.Seq, e.At, "plan "+plan+" was dropped"
			if e.By != "" {
				text += " by " + e.By
			}
			text += said
		}
	}
	return text, at
}

// DroppedBefore says why a plan was dropped, though it waits again; "" when it never was.
func DroppedBefore(st state.State, plan string) string {
	text, _ := LastDrop(st, plan)
	return text
}

// Offer decides about an unapproved spec. It approves the spec if policy allows that, and otherwise submits it as a
// pending plan. A spec of which no part can be applied is refused.
func (c *Controller) Offer(ctx context.Context, o Offer, policy planner.Policy) (Offered, error) {
	return c.decideOffer(ctx, o, policy, "", noMeter{})
}

// offerTries is how often a plan is computed for an offer before the decision fails.
const offerTries = 5

func (c *Controller) decideOffer(
	ctx context.Context, o Offer, policy planner.Policy, cutOff string, meter Meter,
) (out Offered, err error) {
	if o.Done != nil {
		defer func() { o.Done(out, err) }()
	}
	if err := c.checkLeader(); err != nil {
		return Offered{}, err
	}
	if o.Seal != nil {
		if o.Spec, err = o.Seal(o.Spec); err != nil {
			return Offered{}, fmt.Errorf("seal the secrets of %s: %w", o.Folder, err)
		}
	}
	for try := range offerTries {
		whole := try > offerTries/2 // whatever else goes ahead, in the end something is decided about all of it
		out, again, err := c.offerOnce(ctx, o, policy, cutOff, whole, meter)
		if err != nil || !again {
			return out, err
		}
	}
	return Offered{}, fmt.Errorf("the plan for %s was stale %d times in a row", o.Folder, offerTries)
}

// offerOnce computes and decides, about the whole plan or first about a part of it. again: the plan became stale
// meanwhile.
func (c *Controller) offerOnce(
	ctx context.Context, o Offer, policy planner.Policy, cutOff string, whole bool, meter Meter,
) (out Offered, again bool, err error) {
	st := c.rec.State()
	opts := planner.Options{Leave: drift.Unmended(st.Settings), Unasked: true}
	begun := time.Now()
	plan, _, proposed, err := c.computePlan(ctx, o.Spec, opts)
	if err == nil {
		if learned := c.resolveImageDigests(ctx, o.Spec, plan); learned != nil { // here, where nobody waits for it
			o.Spec = learned
			plan, _, proposed, err = c.computePlan(ctx, o.Spec, opts)
		}
	}
	meter.Planned(ForOffers, time.Since(begun), err)
	var nothing planner.NothingLeftError
	if errors.As(err, &nothing) { // shown where the folder stands, instead of being tried again and again
		return Offered{Revision: st.Revision,
				Refused: []planner.Message{{Code: planner.CodeEmptyFleet, Summary: nothing.Error(), Blocks: true}}},
			false,
			nil
	}
	if err != nil {
		return Offered{}, false, err
	}
	if o.Objects != nil {
		plan.Errors = append(plan.Errors, o.Objects(plan)...)
	}
	out = Offered{Plan: plan, Revision: st.Revision}
	same, err := isInForce(st, proposed.Desired.Spec)
	switch {
	case err != nil:
		return Offered{}, false, err
	case same:
		out.Same = true
		return out, false, c.dropSuperseded(ctx, o)
	case plan.Blocked() != nil || len(plan.Errors) > 0 && plan.Empty():
		out.Refused = plan.Errors
		return out, false, nil
	}
	a := planner.Approval{
		Spec: withKnownDigests(o.Spec, proposed.Desired.Index), Options: opts, Base: plan.Base,
		Digest: plan.Digest, By: o.By,
		Message: o.Message, Commit: o.Commit,
		Request: uuid.NewString(), Origin: o.Folder,
	}
	verdict := planner.Judge(plan, policy)
	out.Why = verdict.Why
	held := len(verdict.Why)
	if reason := describeOutdated(st, o); reason != "" && !isOnlyResealed(st, proposed.Desired.Spec) {
		out.Why = append(out.Why, reason)
	}
	if cutOff != "" {
		out.Why = append(out.Why, cutOff)
	}
	if len(out.Why) > 0 {
		if len(out.Why) == held && !whole { // nothing speaks against the offer as a whole
			if begun, err := c.approvePart(ctx, a, plan, proposed, policy); begun || err != nil {
				return Offered{}, begun, err
			}
		}
		id, err := planID(st, a)
		if err != nil {
			return out, false, err
		}
		if reason, at := LastDrop(st, id); reason != "" && !o.Saved.IsZero() && o.Saved.Before(at) {
			out.Dropped = reason // a restart is no reason to ask again: only another save is
			return out, false, nil
		}
		out.Waiting, err = c.Submit(ctx,
			planner.Submitted{Approval: a, Summary: summarizePlan(plan), Why: out.Why, Folder: o.Folder})
		return out, false, err
	}
	approved, err := c.Approve(ctx, a)
	if err != nil || approved.Stale {
		return Offered{}, err == nil, err
	}
	out.Plan, out.Revision, out.Request, out.Operations = approved.Plan, approved.Revision, a.Request,
		approved.Operations
	return out, false, nil
}

// isInForce reports whether s equals the spec in force.
func isInForce(st state.State, s *spec.Spec) (bool, error) {
	manifest, _, err := state.EncodeSpec(compatibleSpec(st, s))
	if err != nil {
		return false, fmt.Errorf("offer: %w", err)
	}
	current, ok := st.RevisionByNumber(st.Revision)
	return ok && current.Digest == manifest.Digest, nil
}

// isOnlyResealed reports whether s is the spec in force, sealed under another key. Such a spec reverts nothing, however
// old its folder is.
func isOnlyResealed(st state.State, s *spec.Spec) bool {
	if st.Desired == nil || st.Desired.Spec == nil {
		return false
	}
	one, _, err := state.EncodeSpec(withoutCiphertext(compatibleSpec(st, s)))
	other, _, otherErr := state.EncodeSpec(withoutCiphertext(st.Desired.Spec))
	return err == nil && otherErr == nil && one.Digest == other.Digest
}

// withoutCiphertext returns a copy of s whose secrets keep only the HMACs by which they are compared.
func withoutCiphertext(s *spec.Spec) *spec.Spec {
	bare := *s
	bare.Instances, bare.Hosts = slices.Clone(s.Instances), slices.Clone(s.Hosts)
	for i := range bare.Instances {
		bare.Instances[i].UserData.Sealed = nil
	}
	bare.Images = slices.Clone(s.Images)
	for i := range bare.Images {
		bare.Images[i].SecretURL.Sealed = nil
	}
	for i := range bare.Hosts {
		if f := bare.Hosts[i].Fence; f != nil {
			fence := spec.Fence{Agent: f.Agent, Options: map[string]spec.Secret{}}
			for name, secret := range f.Options {
				fence.Options[name] = spec.Secret{HMAC: secret.HMAC}
			}
			bare.Hosts[i].Fence = &fence
		}
	}
	return &bare
}

// describeOutdated returns an explanation if another spec was applied after the offer's folder was saved, and ""
// otherwise. A member whose copy of the folder lags behind must not revert the spec in force.
func describeOutdated(st state.State, o Offer) string {
	current, ok := st.RevisionByNumber(st.Revision)
	if !ok || o.Saved.IsZero() || !o.Saved.Before(current.At) {
		return ""
	}
	if current.By == o.By && current.Message == o.Message+partialSuffix {
		return "" // That revision was a part of the same offer.
	}
	return fmt.Sprintf("the folder was saved %s, before revision %d was applied by %s",
		o.Saved.UTC().Format(time.RFC3339), current.Number, current.By)
}

// dropSuperseded drops the pending plan of a folder that matches the spec in force again.
func (c *Controller) dropSuperseded(ctx context.Context, o Offer) error {
	st := c.rec.State()
	for id, p := range st.Plans.All() {
		if p.From == o.Folder && p.Manifest.Stack == o.Spec.Stack {
			if err := c.Drop(ctx, id, "the folder says what is in force again", o.By); err != nil {
				return err
			}
		}
	}
	return nil
}

// summarizePlan describes a plan in one line.
func summarizePlan(p *planner.Plan) string {
	s := p.Summary
	text := ""
	for _, part := range []struct {
		n     int
		label string
	}{
		{s.Create, "to create"}, {s.Terminate, "to terminate"}, {s.Live + s.Cold, "to migrate"},
		{s.Evacuate, "to evacuate"},
		{s.Change, "to change"}, {s.Restart, "to restart"}, {s.Interrupt, "interrupted"},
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
