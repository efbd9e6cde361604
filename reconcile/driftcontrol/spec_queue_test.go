package driftcontrol

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestSpecQueueBacksOffUntilANewOffer(t *testing.T) {
	q, now := NewSpecQueue(), time.Unix(1000, 0)
	q.Put(Offer{Message: "old"})
	for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		now = q.due(now, recordVersion{})
		offer, ok := q.take(now, recordVersion{})
		q.requeueFailed(offer, now)
		if got := q.due(now, recordVersion{}).Sub(now); !ok || got != seconds*time.Second {
			t.Fatalf("taken: %v, backoff %s, want %s", ok, got, seconds*time.Second)
		}
	}
	old, _ := q.take(now.Add(time.Hour), recordVersion{})
	q.Put(Offer{Message: "new"})
	q.requeueFailed(old, now)
	if offer, _ := q.take(now, recordVersion{}); offer.Message != "new" {
		t.Errorf("got offer %q, want the new one without delay", offer.Message)
	}
}

func TestClearedOfferIsNotQueuedAgain(t *testing.T) {
	q, now := NewSpecQueue(), time.Unix(1000, 0)
	q.Put(Offer{})
	offer, _ := q.take(now, recordVersion{})
	q.Clear()
	q.requeueFailed(offer, now)
	q.requeueRefused(offer, recordVersion{}, now)
	q.requeueInForce(offer, submission{})
	if q.judgeAgain(); !q.due(now, recordVersion{}).IsZero() || !offer.IsWithdrawn() {
		t.Error("the offer has outlasted its source")
	}
}

func TestRefusedOfferWaitsForAChange(t *testing.T) {
	q, now := NewSpecQueue(), time.Unix(1000, 0)
	q.requeueRefused(Offer{}, recordVersion{revision: 1}, now.Add(time.Minute))
	if _, ok := q.take(now, recordVersion{revision: 1}); ok {
		t.Fatal("the offer is due although nothing has changed")
	}
	if due := q.due(now, recordVersion{revision: 1}); due.Sub(now) != time.Minute {
		t.Errorf("without a change, the offer is due at %v", due)
	}
	if _, ok := q.take(now, recordVersion{revision: 2}); !ok {
		t.Error("the offer is not due under a new revision")
	}
}

// A gap that comes and goes must not replace a plan that somebody is about to approve.
func TestPendingPlanOutlastsChangingGaps(t *testing.T) {
	q, now := NewSpecQueue(), time.Unix(1000, 0)
	var st state.State
	st.Plans = st.Plans.With("p", &state.PendingPlan{})
	q.requeueSubmitted(Offer{}, submission{plan: "p"})
	if q.checkSubmission(st, conditions{gapsAt: now}); !q.due(now, recordVersion{}).IsZero() {
		t.Error("it is judged again for other gaps")
	}
	if q.checkSubmission(st, conditions{cutOff: "no host answers"}); q.due(now, recordVersion{}).IsZero() {
		t.Error("it isn't judged again although the cut-off has changed")
	}
}
