package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func (f *fleet) takeOverInForce() {
	f.t.Helper()
	if err := f.c.Takeover(f.t.Context(), nil, nil, "test"); err != nil {
		f.t.Fatal(err)
	}
}

// expectHold lets an hour pass, and checks the host stack's hold and the number of running guests.
func (f *fleet) expectHold(when string, isHeld bool, running int) {
	f.t.Helper()
	time.Sleep(time.Hour)
	if got := f.rec.State().IsHeld(""); got != isHeld || f.runningTotal() != running {
		f.t.Fatalf("%s: held is %t and %d guests run, want %t and %d\n%s",
			when, got, f.runningTotal(), isHeld, running, f.dump())
	}
}

// restoredFleet returns a fleet of three guests with auto-apply all. Its record was restored from before the edit.
func restoredFleet(t *testing.T, edit func(*fleet)) (f *fleet, offer func()) {
	f = newFleet(t, 2, true)
	f.setSettings(state.Settings{AutoApply: state.ApplyAll, CapPercent: 100})
	f.startController()
	f.wantInstances(3)
	f.apply()
	archive := f.rec.State()
	edit(f)
	f.kill()
	f.restoreHeld(archive)
	f.startController()
	t.Cleanup(f.kill)
	offers := driftcontrol.NewSpecQueue()
	t.Cleanup(f.startDriftController(driftcontrol.Options{Offers: offers}))
	return f, func() {
		wanted := f.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet", Saved: time.Now()})
	}
}

func TestRestoredStackIsRepairedOnlyAfterItsWholeSpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := restoredFleet(t, func(f *fleet) {
			f.wantInstances(5)
			f.spec.Instances[0].State = spec.Stopped
			f.apply()
		})
		f.expectHold("before the takeover", true, 4)
		f.takeOverInForce()
		f.expectHold("after the takeover", true, 4)

		wanted, part := f.copySpec(), plan.Options{Target: []spec.Address{f.spec.Instances[0].Address}}
		plan, _, err := f.c.Plan(t.Context(), &wanted, part)
		if err == nil {
			_, err = f.c.Approve(t.Context(), planner.Approval{
				Spec: &wanted, Options: part, Base: plan.Base, Digest: plan.Digest, By: "test", Request: "part",
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		f.expectHold("after a part of the spec", true, 4)
		f.apply()
		f.stopByHand("instance.vm[1]")
		f.expectHold("after the whole spec and a crash", false, 4)
	})
}

func TestEmptyApplyEndsTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := restoredFleet(t, func(*fleet) {})
		f.apply()
		f.expectHold("after the archived spec", false, 3)
	})
}

func TestOfferEndsTheHoldOnlyIfNoGuestChanges(t *testing.T) {
	for name, c := range map[string]struct {
		edit            func(*fleet)
		waits           bool
		running, ending int
	}{
		"the archived spec": {func(*fleet) {}, false, 3, 3},
		"a later spec":      {func(f *fleet) { f.wantInstances(4); f.apply() }, false, 4, 4},
		"a stop by hand":    {func(f *fleet) { f.stopByHand("instance.vm[0]") }, true, 2, 3},
		"a new guest":       {func(f *fleet) { f.wantInstances(4) }, true, 3, 4},
		"a termination":     {func(f *fleet) { f.wantInstances(2) }, true, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, offer := restoredFleet(t, c.edit)
				offer()
				f.expectHold("before the takeover", true, c.running)
				f.takeOverInForce()
				f.expectHold("after the takeover", c.waits, c.running)
				if n := f.rec.State().Plans.Len(); (n > 0) != c.waits {
					t.Fatalf("%d plans wait", n)
				}
				if c.waits {
					f.apply()
				}
				if f.expectHold("in the end", false, c.ending); f.rec.State().Plans.Len() > 0 {
					t.Error("a plan still waits")
				}
			})
		})
	}
}

func TestClientsWaitUntilTheirStackIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.wantInstances(1)
		f.lead()
		defer f.crash()
		crashes, stops := f.launch("flavor.small"), f.launch("flavor.small")
		f.becomes(crashes, "ACTIVE")
		f.crash()
		f.restoreHeld(f.rec.State())
		f.lead()
		f.takeOverInForce()
		f.stopByHand(f.server(crashes).Have.Address)
		f.must(f.view().Change(t.Context(), stops, cloud.Stop, nil))
		f.apply()
		f.stopByHand("instance.vm[0]")
		f.expectHold("while only the tenant is held", false, 2)
		if f.powerOf(f.server(crashes).Have.UUID) != hypervisor.PowerOff || f.server(stops).Status() != "ACTIVE" {
			t.Errorf("the held stack was worked on\n%s", f.dump())
		}
		f.mustCommit(state.Command{ResumeStacks: &state.ResumeStacks{Tenants: []string{"shop"}}})
		f.becomes(stops, "SHUTOFF")
	})
}

func TestTrashOfAHeldStackStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(2)
		f.spec.Instances[1].TrashRetention = time.Hour
		f.apply()
		f.wantInstances(1)
		f.apply()
		f.kill()
		f.restoreHeld(f.rec.State())
		f.startController()
		f.takeOverInForce()
		defer f.startDriftController(driftcontrol.Options{})()
		for _, want := range []int{1, 0} {
			if time.Sleep(30 * time.Hour); f.rec.State().Trash.Len() != want {
				t.Fatalf("the trash has %d entries, want %d", f.rec.State().Trash.Len(), want)
			}
			f.apply()
		}
	})
}

// The stops of the replaced record outlast the takeover and the apply, also for a guest that the archive lacks.
func TestCarriedStopsOutlastTheRestore(t *testing.T) {
	for _, archived := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.startController()
			defer func() { f.kill() }()
			f.wantInstances(archived)
			f.apply()
			archive := f.rec.State()
			f.wantInstances(2)
			f.apply()
			f.askOfFirst(recordStop, time.Minute)
			f.kill()
			in, _ := f.vm(0)
			worked, stops := f.rec.State().Epoch, map[string]state.RecordedStop{in.UUID: *in.RecordedStop}
			f.useOldRecord(archive)
			f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Hold: true, Stops: stops}})
			f.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
			f.startController()
			f.takeOverInForce()
			if in, _ := f.vm(0); f.rec.State().HasArchivedStop(in) {
				t.Error("its stop counts as one of the archive")
			}
			f.apply()
			f.wantFirstOff(1)
		})
	}
}

func TestOwedStopIsCarriedOutDuringTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := restoredFleet(t, func(*fleet) {})
		f.takeOverInForce()
		f.stopByHand("instance.vm[1]")
		in, _ := f.vm(0)
		f.world.SetCondition(f.hostName(in.Host), sim.Cut)
		time.Sleep(time.Minute)
		f.askOfFirst(recordStop, time.Minute)
		f.world.SetCondition(f.hostName(in.Host), sim.Up)
		f.expectHold("once its host answers", true, 1)
		f.wantFirstOff(1)
	})
}

func TestArchivedStopIsNotCarriedOutDuringTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.apply()
		f.world.SetCondition("kvm1", sim.Cut)
		f.askOfFirst(recordStop, time.Minute)
		f.kill()
		f.world.SetCondition("kvm1", sim.Up)
		f.restoreHeld(f.rec.State())
		f.startController()
		defer f.startDriftController(driftcontrol.Options{})()
		f.expectHold("after the restore", true, 1)
	})
}

func TestPlanOfAHeldStackNamesItsStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := restoredFleet(t, func(f *fleet) { f.stopByHand("instance.vm[1]"); f.stopByHand("instance.vm[2]") })
		f.takeOverInForce()
		if got := fmt.Sprint(f.plan().Warnings); !strings.Contains(got, "starts instance.vm[1], instance.vm[2].") {
			t.Error(got)
		}
	})
}
