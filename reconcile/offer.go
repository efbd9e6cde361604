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

// Offer is a spec that nobody has agreed to yet: a folder was saved.
type Offer struct {
	Spec *spec.Spec // sealed, unless Seal is there
	// Seal returns the spec with its secrets sealed by the key of now, and leaves the one that it is given as it is: an
	// offer may wait until this member leads, and the key be changed meanwhile. nil: they are sealed.
	Seal    func(*spec.Spec) (*spec.Spec, error)
	By      string // who watches the folder
	Message string
	Commit  string    // of the folder, when it is in git
	Folder  string    // that the spec was read from
	Saved   time.Time // when its newest file came to be there, whatever time it bears; zero: not known
	// Objects says what speaks against a plan for it beyond what the planner knows; nil: nothing does.
	Objects func(*planner.Plan) []planner.Message
	Done    func(Offered, error)
}

// Offered is what became of an Offer. One of Same, Refused, Waiting and Approved says it.
type Offered struct {
	Plan     *planner.Plan // nil when Same
	Same     bool          // it is what is in force
	Refused  []planner.Message
	Waiting  string   // id of the pending plan
	Why      []string // it waits, a clause each
	Dropped  string   // that plan doesn't wait any more, and why: told after Waiting
	Revision uint64   // in force now
	Request  string   // of an approved one: what it causes is followed by it
	// Operations are what was approved, and what was under way.
	Operations []string
}

// Offers holds the newest spec that was offered until somebody takes it up. A newer one takes its place: whatever was
// saved in between is nobody's wish any more.
type Offers struct {
	wake   chan struct{}
	mu     sync.Mutex
	next   *Offer
	failed int       // how often next could not be dealt with
	notYet time.Time // before which it isn't tried again
	// refusedAt is set when next can't be carried out: it waits until that changes.
	refusedAt *circumstances
	// submitted is set when next waits as a pending plan for somebody to decide.
	submitted *submission
}

// submission is an offer that waits for a person's word.
type submission struct {
	plan     string // id
	revision uint64 // in force when it was submitted
	policy   planner.Policy
}

// circumstances identify the record that an offer was refused against; when they change, it is judged again.
type circumstances struct {
	revision uint64 // in force
	settled  uint64 // approvals when no operation was open last
}

// NewOffers returns a place for offers, with none in it.
func NewOffers() *Offers { return &Offers{wake: make(chan struct{}, 1)} }

// Put leaves an offer in place of the one before.
func (o *Offers) Put(offer Offer) {
	o.mu.Lock()
	o.next, o.failed, o.notYet, o.refusedAt, o.submitted = &offer, 0, time.Time{}, nil, nil
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Again has a refused offer judged once more, though nothing has changed.
func (o *Offers) Again() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refusedAt = nil
}

// due returns when there is an offer to be taken up as things are; zero: there is none.
func (o *Offers) due(now time.Time, beside circumstances) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.next == nil, o.submitted != nil, o.refusedAt != nil && *o.refusedAt == beside:
		return time.Time{}
	case o.notYet.After(now):
		return o.notYet
	}
	return now
}

func (o *Offers) take(now time.Time, beside circumstances) (Offer, bool) {
	if at := o.due(now, beside); at.IsZero() || at.After(now) {
		return Offer{}, false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	offer := *o.next
	o.next, o.refusedAt = nil, nil
	return offer, true
}

// Pauses after an offer could not be dealt with: each is twice the one before. A newer offer waits for none.
const (
	offerAgain = time.Second
	offerMost  = time.Minute
)

// giveBack leaves an offer that could not be dealt with, unless there is a newer one.
func (o *Offers) giveBack(offer Offer, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next != nil {
		return
	}
	o.next = &offer
	o.notYet = now.Add(min(offerAgain<<min(o.failed, 10), offerMost))
	o.failed++
}

// refused keeps an offer that can't be carried out now, unless there is a newer one. It is judged again when another
// revision is in force, or operations have ended.
func (o *Offers) refused(offer Offer, beside circumstances) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		o.next, o.refusedAt = &offer, &beside
	}
}

// waits keeps an offer beside its pending plan, unless there is a newer one.
func (o *Offers) waits(offer Offer, as submission) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == nil {
		o.next, o.submitted = &offer, &as
	}
}

// follow sees what became of an offer's pending plan. If it was dropped, so is the offer, and whoever made it is told.
// If another revision is in force, that may be somebody else's, which took the plan's place: the offer is judged again
// beside it. So it is when more may be done unasked than before, or less.
func (o *Offers) follow(st state.State, policy planner.Policy) {
	if offer, plan := o.unsubmit(st, policy); plan != "" && offer.Done != nil {
		offer.Done(Offered{Revision: st.Revision, Dropped: WhyDropped(st, plan)}, nil)
	}
}

// unsubmit returns the offer that was dropped, and its plan, "" when none was.
func (o *Offers) unsubmit(st state.State, policy planner.Policy) (offer Offer, plan string) {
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

// WhyDropped says what the history has of a plan that somebody dropped: who, and for what reason.
func WhyDropped(st state.State, plan string) string {
	text, _ := dropped(st, plan)
	return cmp.Or(text, "plan "+plan+" was dropped")
}

// dropped says who dropped a plan last, for what reason and when; "" when nobody did.
func dropped(st state.State, plan string) (text string, at time.Time) {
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
	text, _ := dropped(st, plan)
	return text
}

// Offer decides about a spec that nobody agreed to yet: it is approved when policy lets that be done unasked, and
// kept as a pending plan otherwise. One of which nothing can be done changes nothing.
func (c *Controller) Offer(ctx context.Context, o Offer, policy planner.Policy) (Offered, error) {
	return c.offer(ctx, o, policy, "", noMeter{})
}

// offerTries is how often a plan may become stale before it is left for the next time.
const offerTries = 5

func (c *Controller) offer(
	ctx context.Context, o Offer, policy planner.Policy, cutOff string, meter Meter,
) (out Offered, err error) {
	if o.Done != nil {
		defer func() { o.Done(out, err) }()
	}
	if err := c.leading(); err != nil {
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
	plan, _, proposed, err := c.compute(ctx, o.Spec, opts)
	if err == nil {
		if learned := c.learn(ctx, o.Spec, plan); learned != nil { // here, where nobody waits for it
			o.Spec = learned
			plan, _, proposed, err = c.compute(ctx, o.Spec, opts)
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
	same, err := sameAsInForce(st, proposed.Desired.Spec)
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
		Spec: asLearned(o.Spec, proposed.Desired.Index), Options: opts, Base: plan.Base, Digest: plan.Digest, By: o.By,
		Message: o.Message, Commit: o.Commit,
		Request: uuid.NewString(), Origin: o.Folder,
	}
	verdict := planner.Judge(plan, policy)
	out.Why = verdict.Why
	held := len(verdict.Why)
	if why := older(st, o); why != "" && !sealedAnew(st, proposed.Desired.Spec) {
		out.Why = append(out.Why, why)
	}
	if cutOff != "" {
		out.Why = append(out.Why, cutOff)
	}
	if len(out.Why) > 0 {
		if len(out.Why) == held && !whole { // nothing speaks against the offer as a whole
			if begun, err := c.offerPart(ctx, a, plan, proposed, policy); begun || err != nil {
				return Offered{}, begun, err
			}
		}
		id, err := planID(st, a)
		if err != nil {
			return out, false, err
		}
		if why, at := dropped(st, id); why != "" && !o.Saved.IsZero() && o.Saved.Before(at) {
			out.Dropped = why // a restart is no reason to ask again: only another save is
			return out, false, nil
		}
		out.Waiting, err = c.Submit(ctx,
			planner.Submitted{Approval: a, Summary: summarize(plan), Why: out.Why, Folder: o.Folder})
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

// sameAsInForce reports whether a spec says what the one in force says.
func sameAsInForce(st state.State, s *spec.Spec) (bool, error) {
	manifest, _, err := state.EncodeSpec(forRecord(st, s))
	if err != nil {
		return false, fmt.Errorf("offer: %w", err)
	}
	current, ok := st.RevisionByNumber(st.Revision)
	return ok && current.Digest == manifest.Digest, nil
}

// sealedAnew reports whether a spec is the one in force, only sealed with another key. Nothing is taken back by it,
// however old its folder is.
func sealedAnew(st state.State, s *spec.Spec) bool {
	if st.Desired == nil || st.Desired.Spec == nil {
		return false
	}
	one, _, err := state.EncodeSpec(unsealed(forRecord(st, s)))
	other, _, otherErr := state.EncodeSpec(unsealed(st.Desired.Spec))
	return err == nil && otherErr == nil && one.Digest == other.Digest
}

// unsealed returns a copy of s with nothing of its secrets but what they are compared by.
func unsealed(s *spec.Spec) *spec.Spec {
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

// older says why an offer isn't news: something else was applied after its folder was saved. A member whose copy of the
// folder lags behind must not take back what is in force.
func older(st state.State, o Offer) string {
	current, ok := st.RevisionByNumber(st.Revision)
	if !ok || o.Saved.IsZero() || !o.Saved.Before(current.At) {
		return ""
	}
	if current.By == o.By && current.Message == o.Message+partly {
		return "" // that was a part of what the same folder says
	}
	return fmt.Sprintf("the folder was saved %s, before revision %d was applied by %s",
		o.Saved.UTC().Format(time.RFC3339), current.Number, current.By)
}

// dropSuperseded drops the pending plan of a folder that says what is in force again.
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

// summarize says in a line what a plan does.
func summarize(p *planner.Plan) string {
	s := p.Summary
	text := ""
	for _, part := range []struct {
		n    int
		what string
	}{
		{s.Create, "to create"}, {s.Terminate, "to terminate"}, {s.Live + s.Cold, "to migrate"},
		{s.Evacuate, "to evacuate"},
		{s.Change, "to change"}, {s.Restart, "to restart"}, {s.Interrupt, "interrupted"},
	} {
		if part.n > 0 {
			if text != "" {
				text += ", "
			}
			text += fmt.Sprintf("%d %s", part.n, part.what)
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
