package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// expectAttention checks the list that follows from the drift controller's findings, and the one of novaplan status.
// Each item must contain one of the texts, in order.
func (l *lab) expectAttention(texts ...string) {
	l.t.Helper()
	status, _ := l.c.DriftStatus()
	kept := attention.Input{
		State: l.rec.State(), Now: time.Now(), Seen: l.c.LastObservation(), Drift: &status, Gaps: status.Gaps,
	}
	fresh := kept
	seen, err := l.c.Observe(l.t.Context(), nil)
	if err == nil {
		fresh.Seen, fresh.IsFresh = seen, true
		fresh.Gaps, err = l.c.FindGaps(l.t.Context(), fresh.State, seen)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	for _, in := range []attention.Input{kept, fresh} {
		var got []string
		for _, item := range attention.Find(in).Items {
			got = append(got, string(item.Kind)+" "+item.Subject+": "+item.Problem)
		}
		if !slices.EqualFunc(got, texts, strings.Contains) {
			l.t.Errorf("with a new look %t: got %q, want %q\n%s", in.IsFresh, got, texts, l.dump())
		}
	}
}

// watchedLab returns a lab of two hosts and four guests whose spec is watched, and a function that saves that spec.
func watchedLab(t *testing.T) (l *lab, save func()) {
	l = newLab(t, 2, true)
	l.setSettings(state.Settings{CapPercent: 100})
	l.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
		if op.Action == state.Migrate {
			time.Sleep(time.Second)
		}
	}
	l.startController()
	t.Cleanup(l.kill)
	l.wantInstances(4)
	l.apply()
	offers := driftcontrol.NewSpecQueue()
	t.Cleanup(l.startDriftController(driftcontrol.Options{Offers: offers}))
	return l, func() {
		wanted := l.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet", Saved: time.Now()})
	}
}

func (l *lab) expectDrained() {
	l.t.Helper()
	if on := l.runningByHost(); on["kvm1"] != 0 || on["kvm2"] != 4 {
		l.t.Errorf("guests on %v\n%s", on, l.dump())
	}
	l.expectAttention()
}

func (l *lab) approvePending() {
	l.t.Helper()
	for id, pending := range l.rec.State().Plans.All() {
		wanted, err := l.rec.State().SpecOf(&pending.Manifest)
		if err != nil {
			l.t.Fatal(err)
		}
		approved, err := l.c.Approve(l.t.Context(), planner.Approval{
			Spec: wanted, Base: pending.Base, Digest: pending.Digest, By: "test", Request: "r" + id, Pending: id,
		})
		if err != nil || approved.Stale {
			l.t.Fatalf("%+v, %v", approved, err)
		}
	}
}

func TestBlockedDrainNeedsAttentionUntilItCanBeDone(t *testing.T) {
	for _, auto := range []state.AutoApply{state.ApplySafe, state.ApplyNone} {
		synctest.Test(t, func(t *testing.T) {
			l, save := watchedLab(t)
			if err := l.world.Do("cut kvm2"); err != nil {
				t.Fatal(err)
			}
			l.setMode(1, spec.ModeDrain)
			save()
			time.Sleep(5 * time.Minute)
			l.expectAttention("host_silent host.kvm2", "unreached host.kvm1: it isn't drained, and still has instance.vm[")
			l.setSettings(state.Settings{AutoApply: auto, CapPercent: 100})
			if err := l.world.Do("up kvm2"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			if auto == state.ApplyNone {
				l.expectAttention("is still to be done", "plan_waiting")
				l.approvePending()
				time.Sleep(10 * time.Minute)
			}
			l.expectDrained()
		})
	}
}

func TestCancelledDrainNeedsAttentionAndApproval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, save := watchedLab(t)
		l.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(3 * time.Second)
		cancel := &state.Cancel{Running: true, Reason: state.CancelledByHand + " by test"}
		for op := range l.rec.State().Open() {
			cancel.Operations = append(cancel.Operations, op.ID)
		}
		if r, err := l.rec.Propose(t.Context(), state.Command{Cancel: cancel}); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
		time.Sleep(time.Hour)
		l.expectAttention("was cancelled", "plan_waiting")
		for id := range l.rec.State().Plans.All() {
			if err := l.c.Drop(t.Context(), id, "not now", "ann"); err != nil {
				t.Fatal(err)
			}
		}
		save()
		time.Sleep(time.Hour)
		l.expectAttention("unreached host.kvm1")
		l.apply()
		time.Sleep(time.Minute)
		l.expectDrained()
	})
}

func TestFailingDrainNeedsAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, save := watchedLab(t)
		heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate"})
		l.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(25 * time.Minute)
		l.expectAttention("has failed: ")
		heal()
		time.Sleep(time.Hour)
		l.expectDrained()
	})
}

// The queue keeps an offer that is in force, but that offer never takes back an apply from elsewhere.
func TestOfferInForceRevertsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, save := watchedLab(t)
		save()
		time.Sleep(time.Minute)
		l.setMode(1, spec.ModeDrain)
		l.setMode(2, spec.ModeCordon)
		l.approve()
		revision := l.rec.State().Revision
		time.Sleep(time.Hour)
		l.expectAttention("unreached host.kvm1")
		if st := l.rec.State(); st.Revision != revision || st.Plans.Len() > 0 {
			t.Errorf("revision %d, want %d; %d plans wait", st.Revision, revision, st.Plans.Len())
		}
	})
}

func TestGapOutlastsItsGuestsBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, save := watchedLab(t)
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: 10 * time.Second})
		l.setMode(1, spec.ModeDrain)
		l.setMode(2, spec.ModeCordon)
		for i := range l.spec.Instances {
			l.spec.Instances[i].Backup = &spec.Backup{Interval: time.Hour, Keep: 1}
		}
		save()
		time.Sleep(time.Minute)
		backups := 0
		for range 2 * 3600 {
			time.Sleep(time.Second)
			if status, _ := l.c.DriftStatus(); len(status.Gaps) != 3 {
				t.Fatalf("the gaps are %+v\n%s", status.Gaps, l.dump())
			}
			backups += l.rec.State().OpenOperations()
		}
		if backups == 0 {
			t.Error("no backup was seen")
		}
	})
}

// No finding shows a guest that runs although it should be paused or suspended.
func TestGuestThatIsResumedByHandIsNoticed(t *testing.T) {
	for _, power := range []spec.Power{spec.Paused, spec.Suspended} {
		synctest.Test(t, func(t *testing.T) {
			l, save := watchedLab(t)
			l.setSettings(state.Settings{AutoApply: state.ApplyNone, Drift: map[string]state.DriftPolicy{
				"unfinished": state.DriftReport,
			}})
			l.spec.Instances[0].State = power
			l.apply()
			save()
			time.Sleep(time.Hour)
			l.expectAttention()
			in, host := l.vm(0)
			if h := l.openHost(host); power == spec.Paused {
				l.must(h.ResumeDomain(t.Context(), in.UUID))
			} else {
				l.must(h.StartDomain(t.Context(), in.UUID))
			}
			time.Sleep(2 * time.Minute)
			if status, _ := l.c.DriftStatus(); len(status.Gaps) != 1 {
				t.Errorf("%s: the gaps are %+v", power, status.Gaps)
			}
		})
	}
}
