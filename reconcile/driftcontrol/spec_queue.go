package driftcontrol

import (
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
)

// SpecQueue holds the newest offer until the drift controller takes it. A new offer replaces the previous one, which is
// out of date by then. It is safe for concurrent use.
type SpecQueue struct {
	wake      chan struct{}
	mu        sync.Mutex
	next      *Offer
	failures  int       // how often deciding about next has failed
	notBefore time.Time // earliest time for the next try
	// refusedAt is set if next was refused. It is judged again when the version changes, and at notBefore.
	refusedAt *recordVersion
	// submitted is set while next is a pending plan, or in force.
	submitted *submission
	// superseded and withdrawn are the channels of those names in the newest offer.
	superseded, withdrawn chan struct{}
}

// submission identifies the pending plan of an offer.
type submission struct {
	plan     string // ID of the plan; "" for an offer in force that has none
	revision uint64 // revision in force when the plan was submitted
	conditions
}

// conditions holds what may change the decision about an offer that is pending or in force.
type conditions struct {
	policy planner.Policy
	cutOff string
	gapsAt time.Time // when the gaps or the cut-off last changed
}

// recordVersion identifies the state of the record against which an offer was judged.
type recordVersion struct {
	revision      uint64    // revision in force
	idleApprovals uint64    // state.Approvals when the record last had no open operation
	gapsAt        time.Time // as in conditions
}

// NewSpecQueue returns an empty queue.
func NewSpecQueue() *SpecQueue {
	return &SpecQueue{wake: make(chan struct{}, 1), superseded: make(chan struct{}), withdrawn: make(chan struct{})}
}

// renew closes a channel and returns its successor.
func renew(signal chan struct{}) chan struct{} {
	close(signal)
	return make(chan struct{})
}

// Put queues an offer, replacing the previous one.
func (q *SpecQueue) Put(offer Offer) {
	q.mu.Lock()
	q.superseded = renew(q.superseded)
	offer.Superseded, offer.Withdrawn = q.superseded, q.withdrawn
	q.next, q.failures, q.notBefore, q.refusedAt, q.submitted = &offer, 0, time.Time{}, nil, nil
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// Clear forgets the queued offer, and withdraws the one that is being judged.
func (q *SpecQueue) Clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.withdrawn = renew(q.withdrawn)
	q.superseded = renew(q.superseded)
	q.next, q.refusedAt, q.submitted = nil, nil, nil
}

// RetryRefused makes a refused offer due again, although the record has not changed.
func (q *SpecQueue) RetryRefused() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.refusedAt != nil {
		q.refusedAt, q.notBefore = nil, time.Time{}
	}
}

// due returns when the queued offer should be judged, or the zero time if there is none or it is waiting for a change.
func (q *SpecQueue) due(now time.Time, version recordVersion) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.next == nil, q.submitted != nil:
		return time.Time{}
	case q.refusedAt != nil && *q.refusedAt != version:
	case q.notBefore.After(now):
		return q.notBefore
	}
	return now
}

func (q *SpecQueue) take(now time.Time, version recordVersion) (Offer, bool) {
	if at := q.due(now, version); at.IsZero() || at.After(now) {
		return Offer{}, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil { // Clear has come between.
		return Offer{}, false
	}
	offer := *q.next
	q.next, q.refusedAt, q.notBefore = nil, nil, time.Time{}
	return offer, true
}

// The backoff after an error doubles from minOfferBackoff to maxOfferBackoff. A new offer resets it.
const (
	minOfferBackoff = time.Second
	maxOfferBackoff = time.Minute
)

// requeueFailed queues an offer again after an error, unless it is superseded.
func (q *SpecQueue) requeueFailed(offer Offer, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if isClosed(offer.Superseded) {
		return
	}
	q.next = &offer
	q.failures++
	q.notBefore = now.Add(loop.Delay(q.failures, minOfferBackoff, maxOfferBackoff))
}

// requeueRefused keeps a refused offer, unless it is superseded. It is judged again when the version changes, and
// at the latest at retryAt, because the cause may lie on a host.
func (q *SpecQueue) requeueRefused(offer Offer, version recordVersion, retryAt time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(offer.Superseded) {
		q.next, q.refusedAt, q.notBefore = &offer, &version, retryAt
	}
}

// requeueSubmitted keeps an offer while its plan is pending, unless it is superseded.
func (q *SpecQueue) requeueSubmitted(offer Offer, as submission) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(offer.Superseded) {
		q.next, q.submitted = &offer, &as
	}
}

// requeueInForce keeps an offer whose spec is in force, because what is left of it may come to need approval.
func (q *SpecQueue) requeueInForce(offer Offer, as submission) {
	offer.WasInForce, offer.Done = true, nil
	q.requeueSubmitted(offer, as)
}

// checkSubmission follows up on the offer's pending plan. If the plan was dropped, the offer is dropped too and its
// Done is called. The offer is judged again if the conditions have changed, or if a new revision has displaced the plan,
// because that revision may come from another source.
func (q *SpecQueue) checkSubmission(st state.State, now conditions) {
	if offer, plan := q.updateSubmission(st, now); plan != "" && offer.Done != nil {
		offer.Done(Decision{Revision: st.Head(offer.Spec.TenantName()), Dropped: DescribeDrop(st, plan)}, nil)
	}
}

// updateSubmission is the locked part of checkSubmission. It returns the dropped offer and the ID of its plan, or "" if
// none was dropped.
func (q *SpecQueue) updateSubmission(st state.State, now conditions) (offer Offer, plan string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.submitted == nil {
		return Offer{}, ""
	}
	was := *q.submitted
	_, waits := st.Plans.Get(was.plan)
	if !q.next.WasInForce { // The gaps are those of another spec, and somebody may be reading this plan.
		now.gapsAt = was.gapsAt
	}
	if (waits || q.next.WasInForce) && was.conditions == now {
		return Offer{}, ""
	}
	q.submitted = nil
	if waits || q.next.WasInForce || st.Head(q.next.Spec.TenantName()) != was.revision {
		return Offer{}, ""
	}
	if head, ok := st.RevisionByNumber(was.revision); ok && head.Latest != nil && head.Latest.Commit == q.next.Commit {
		return Offer{}, "" // It was approved, and has the spec that was in force.
	}
	offer, q.next = *q.next, nil
	return offer, was.plan
}
