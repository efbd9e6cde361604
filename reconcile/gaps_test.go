package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// watchedFleet returns a fleet of two hosts and four guests whose spec is watched, and a function that saves that spec.
func watchedFleet(t *testing.T) (f *fleet, save func()) {
	f = newFleet(t, 2, true)
	f.setSettings(state.Settings{CapPercent: 100})
	f.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
		if op.Action == state.Migrate {
			time.Sleep(time.Second)
		}
	}
	f.startController()
	t.Cleanup(f.kill)
	f.wantInstances(4)
	f.apply()
	offers := driftcontrol.NewSpecQueue()
	t.Cleanup(f.startDriftController(driftcontrol.Options{Offers: offers}))
	return f, func() {
		wanted := f.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet", Saved: time.Now()})
	}
}

func TestBlockedDrainNeedsAttentionUntilItCanBeDone(t *testing.T) {
	for _, auto := range []state.AutoApply{state.ApplySafe, state.ApplyNone} {
		synctest.Test(t, func(t *testing.T) {
			f, save := watchedFleet(t)
			if err := f.world.Do("cut kvm2"); err != nil {
				t.Fatal(err)
			}
			f.setMode(1, spec.ModeDrain)
			save()
			time.Sleep(5 * time.Minute)
			f.expectAttention("host_silent host.kvm2", "unreached host.kvm1: it isn't drained, and still has instance.vm[")
			f.setSettings(state.Settings{AutoApply: auto, CapPercent: 100})
			if err := f.world.Do("up kvm2"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			if auto == state.ApplyNone {
				f.expectAttention("is still to be done", "plan_waiting")
				f.approvePending()
				time.Sleep(10 * time.Minute)
			}
			f.expectDrained()
		})
	}
}

func TestCancelledDrainNeedsAttentionAndApproval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		f.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(3 * time.Second)
		cancel := &state.Cancel{Running: true, Reason: state.CancelledByHand + " by test"}
		for op := range f.rec.State().Open() {
			cancel.Operations = append(cancel.Operations, op.ID)
		}
		if r, err := f.rec.Propose(t.Context(), state.Command{Cancel: cancel}); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
		time.Sleep(time.Hour)
		f.expectAttention("was cancelled", "plan_waiting")
		for id := range f.rec.State().Plans.All() {
			if err := f.c.Drop(t.Context(), id, "not now", "ann"); err != nil {
				t.Fatal(err)
			}
		}
		save()
		time.Sleep(time.Hour)
		f.expectAttention("unreached host.kvm1")
		f.apply()
		time.Sleep(time.Minute)
		f.expectDrained()
	})
}

func TestFailingDrainNeedsAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate"})
		f.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(25 * time.Minute)
		f.expectAttention("has failed: ")
		heal()
		time.Sleep(time.Hour)
		f.expectDrained()
	})
}

// The queue keeps an offer that is in force, but that offer never takes back an apply from elsewhere.
func TestOfferInForceRevertsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		save()
		time.Sleep(time.Minute)
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeCordon)
		f.approve()
		revision := f.rec.State().Revision
		time.Sleep(time.Hour)
		f.expectAttention("unreached host.kvm1")
		if st := f.rec.State(); st.Revision != revision || st.Plans.Len() > 0 {
			t.Errorf("revision %d, want %d; %d plans wait", st.Revision, revision, st.Plans.Len())
		}
	})
}

func TestGapOutlastsItsGuestsBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: 10 * time.Second})
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeCordon)
		for i := range f.spec.Instances {
			f.spec.Instances[i].Backup = &spec.Backup{Interval: time.Hour, Keep: 1}
		}
		save()
		time.Sleep(time.Minute)
		backups := 0
		for range 2 * 3600 {
			time.Sleep(time.Second)
			if status, _ := f.c.DriftStatus(); len(status.Gaps) != 3 {
				t.Fatalf("the gaps are %+v\n%s", status.Gaps, f.dump())
			}
			backups += f.rec.State().OpenOperations()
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
			f, save := watchedFleet(t)
			f.setSettings(state.Settings{AutoApply: state.ApplyNone, Drift: map[string]state.DriftPolicy{
				"unfinished": state.DriftReport,
			}})
			f.spec.Instances[0].State = power
			f.apply()
			save()
			time.Sleep(time.Hour)
			f.expectAttention()
			in, host := f.vm(0)
			if h := f.openHost(host); power == spec.Paused {
				f.must(h.ResumeDomain(t.Context(), in.UUID))
			} else {
				f.must(h.StartDomain(t.Context(), in.UUID))
			}
			time.Sleep(2 * time.Minute)
			if status, _ := f.c.DriftStatus(); len(status.Gaps) != 1 {
				t.Errorf("%s: the gaps are %+v", power, status.Gaps)
			}
		})
	}
}
