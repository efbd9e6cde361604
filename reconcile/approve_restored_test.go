package reconcile_test

import (
	"context"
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

// restoreHeld makes old the record, as the restore of an archive does. No controller may be running.
func (l *lab) restoreHeld(old state.State) {
	l.t.Helper()
	worked := l.rec.State().Epoch
	l.useOldRecord(old)
	l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Hold: true}})
	l.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
}

func (l *lab) takeOverInForce() {
	l.t.Helper()
	if err := l.c.Takeover(l.t.Context(), nil, nil, "test"); err != nil {
		l.t.Fatal(err)
	}
}

// expectHold lets an hour pass, and checks the host stack's hold and the number of running guests.
func (l *lab) expectHold(when string, isHeld bool, running int) {
	l.t.Helper()
	time.Sleep(time.Hour)
	if got := l.rec.State().IsHeld(""); got != isHeld || l.runningTotal() != running {
		l.t.Fatalf("%s: held is %t and %d guests run, want %t and %d\n%s",
			when, got, l.runningTotal(), isHeld, running, l.dump())
	}
}

func (l *lab) stopByHand(a spec.Address) {
	l.actByHand(a, func(ctx context.Context, h hypervisor.Host, uuid string) error { return h.DestroyDomain(ctx, uuid) })
}

// restoredLab returns a lab of three guests with auto-apply all. Its record was restored from before the edit.
func restoredLab(t *testing.T, edit func(*lab)) (l *lab, offer func()) {
	l = newLab(t, 2, true)
	l.setSettings(state.Settings{AutoApply: state.ApplyAll, CapPercent: 100})
	l.startController()
	l.wantInstances(3)
	l.apply()
	archive := l.rec.State()
	edit(l)
	l.kill()
	l.restoreHeld(archive)
	l.startController()
	t.Cleanup(l.kill)
	offers := driftcontrol.NewSpecQueue()
	t.Cleanup(l.startDriftController(driftcontrol.Options{Offers: offers}))
	return l, func() {
		wanted := l.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet", Saved: time.Now()})
	}
}

func TestRestoredStackIsRepairedOnlyAfterItsWholeSpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := restoredLab(t, func(l *lab) {
			l.wantInstances(5)
			l.spec.Instances[0].State = spec.Stopped
			l.apply()
		})
		l.expectHold("before the takeover", true, 4)
		l.takeOverInForce()
		l.expectHold("after the takeover", true, 4)

		wanted, part := l.copySpec(), plan.Options{Target: []spec.Address{l.spec.Instances[0].Address}}
		plan, _, err := l.c.Plan(t.Context(), &wanted, part)
		if err == nil {
			_, err = l.c.Approve(t.Context(), planner.Approval{
				Spec: &wanted, Options: part, Base: plan.Base, Digest: plan.Digest, By: "test", Request: "part",
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		l.expectHold("after a part of the spec", true, 4)
		l.apply()
		l.stopByHand("instance.vm[1]")
		l.expectHold("after the whole spec and a crash", false, 4)
	})
}

func TestEmptyApplyEndsTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := restoredLab(t, func(*lab) {})
		l.apply()
		l.expectHold("after the archived spec", false, 3)
	})
}

func TestOfferEndsTheHoldOnlyIfNoGuestChanges(t *testing.T) {
	for name, c := range map[string]struct {
		edit            func(*lab)
		waits           bool
		running, ending int
	}{
		"the archived spec": {func(*lab) {}, false, 3, 3},
		"a later spec":      {func(l *lab) { l.wantInstances(4); l.apply() }, false, 4, 4},
		"a stop by hand":    {func(l *lab) { l.stopByHand("instance.vm[0]") }, true, 2, 3},
		"a new guest":       {func(l *lab) { l.wantInstances(4) }, true, 3, 4},
		"a termination":     {func(l *lab) { l.wantInstances(2) }, true, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, offer := restoredLab(t, c.edit)
				offer()
				l.expectHold("before the takeover", true, c.running)
				l.takeOverInForce()
				l.expectHold("after the takeover", c.waits, c.running)
				if n := l.rec.State().Plans.Len(); (n > 0) != c.waits {
					t.Fatalf("%d plans wait", n)
				}
				if c.waits {
					l.apply()
				}
				if l.expectHold("in the end", false, c.ending); l.rec.State().Plans.Len() > 0 {
					t.Error("a plan still waits")
				}
			})
		})
	}
}

func TestClientsWaitUntilTheirStackIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 2, false)
		l.wantInstances(1)
		l.lead()
		defer l.crash()
		crashes, stops := l.launch("flavor.small"), l.launch("flavor.small")
		l.becomes(crashes, "ACTIVE")
		l.crash()
		l.restoreHeld(l.rec.State())
		l.lead()
		l.takeOverInForce()
		l.stopByHand(l.server(crashes).Have.Address)
		l.must(l.view().Change(t.Context(), stops, cloud.Stop, nil))
		l.apply()
		l.stopByHand("instance.vm[0]")
		l.expectHold("while only the tenant is held", false, 2)
		if l.powerOf(l.server(crashes).Have.UUID) != hypervisor.PowerOff || l.server(stops).Status() != "ACTIVE" {
			t.Errorf("the held stack was worked on\n%s", l.dump())
		}
		l.mustCommit(state.Command{ResumeStacks: &state.ResumeStacks{Tenants: []string{"shop"}}})
		l.becomes(stops, "SHUTOFF")
	})
}

func TestTrashOfAHeldStackStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(2)
		l.spec.Instances[1].TrashRetention = time.Hour
		l.apply()
		l.wantInstances(1)
		l.apply()
		l.kill()
		l.restoreHeld(l.rec.State())
		l.startController()
		l.takeOverInForce()
		defer l.startDriftController(driftcontrol.Options{})()
		for _, want := range []int{1, 0} {
			if time.Sleep(30 * time.Hour); l.rec.State().Trash.Len() != want {
				t.Fatalf("the trash has %d entries, want %d", l.rec.State().Trash.Len(), want)
			}
			l.apply()
		}
	})
}

// The stops of the replaced record outlast the takeover and the apply, also for a guest that the archive lacks.
func TestCarriedStopsOutlastTheRestore(t *testing.T) {
	for _, archived := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			l.startController()
			defer func() { l.kill() }()
			l.wantInstances(archived)
			l.apply()
			archive := l.rec.State()
			l.wantInstances(2)
			l.apply()
			l.askOfFirst(recordStop, time.Minute)
			l.kill()
			in, _ := l.vm(0)
			worked, stops := l.rec.State().Epoch, map[string]state.RecordedStop{in.UUID: *in.RecordedStop}
			l.useOldRecord(archive)
			l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Hold: true, Stops: stops}})
			l.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
			l.startController()
			l.takeOverInForce()
			if in, _ := l.vm(0); l.rec.State().HasArchivedStop(in) {
				t.Error("its stop counts as one of the archive")
			}
			l.apply()
			l.wantFirstOff(1)
		})
	}
}

func TestOwedStopIsCarriedOutDuringTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := restoredLab(t, func(*lab) {})
		l.takeOverInForce()
		l.stopByHand("instance.vm[1]")
		in, _ := l.vm(0)
		l.world.SetCondition(l.hostName(in.Host), sim.Cut)
		time.Sleep(time.Minute)
		l.askOfFirst(recordStop, time.Minute)
		l.world.SetCondition(l.hostName(in.Host), sim.Up)
		l.expectHold("once its host answers", true, 1)
		l.wantFirstOff(1)
	})
}

func TestArchivedStopIsNotCarriedOutDuringTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.apply()
		l.world.SetCondition("kvm1", sim.Cut)
		l.askOfFirst(recordStop, time.Minute)
		l.kill()
		l.world.SetCondition("kvm1", sim.Up)
		l.restoreHeld(l.rec.State())
		l.startController()
		defer l.startDriftController(driftcontrol.Options{})()
		l.expectHold("after the restore", true, 1)
	})
}

func TestPlanOfAHeldStackNamesItsStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := restoredLab(t, func(l *lab) { l.stopByHand("instance.vm[1]"); l.stopByHand("instance.vm[2]") })
		l.takeOverInForce()
		if got := fmt.Sprint(l.plan().Warnings); !strings.Contains(got, "starts instance.vm[1], instance.vm[2].") {
			t.Error(got)
		}
	})
}
