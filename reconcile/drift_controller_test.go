package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// A guest that was started elsewhere by hand is frozen, whatever the settings say.
func TestStartedElsewhereFreezes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		f := newFleet(t, 2, true)
		f.setSettings(state.Settings{
			AutoApply: state.ApplyNone,
			Drift:     map[string]state.DriftPolicy{"elsewhere": state.DriftIgnore, "missing": state.DriftMend},
		})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		in, host := f.vm(0)
		var def hypervisor.Definition
		for _, d := range f.world.Truth().Domains {
			def = d.Definition
		}
		from, to := f.openHost(host), f.openHost(3-host)
		for _, err := range []error{
			from.DestroyDomain(ctx, in.UUID), from.UndefineDomain(ctx, in.UUID), to.DefineDomain(ctx, def),
			to.StartDomain(ctx, in.UUID),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		now, _ := f.vm(0)
		if now.Phase != state.Frozen || !strings.Contains(now.Why, "recorded on") {
			t.Errorf("it is %s: %s; history %q", now.Phase, now.Why, f.notes())
		}
		if f.runningTotal() != 1 {
			t.Errorf("it runs %d times", f.runningTotal())
		}
	})
}

// A guest that stops again and again is started less and less often, also by the next leader.
func TestCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		f.wantInstances(1)
		f.apply()
		stop := f.startDriftController(driftcontrol.Options{})
		in, host := f.vm(0)
		h := f.openHost(host)
		starts := func() int {
			for _, d := range f.world.Truth().Domains {
				if d.UUID == in.UUID {
					return d.Starts
				}
			}
			return 0
		}
		first := starts()
		crash := func(during time.Duration) int {
			before := starts()
			for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(time.Second) {
				if f.powerOf(in.UUID) == hypervisor.PowerRunning {
					if err := h.DestroyDomain(t.Context(), in.UUID); err != nil {
						t.Fatal(err)
					}
				}
			}
			return starts() - before
		}
		if n := crash(time.Hour); n < 5 || n > 8 {
			t.Errorf("started %d times in the first hour (%d before), want about 6: at once, after 1, 2, 4, 8, "+
				"16 and 32 minutes", n, first)
		}
		stop()
		f.kill()
		f.startController()
		defer f.kill()
		defer f.startDriftController(driftcontrol.Options{})()
		if n := crash(time.Hour); n > 2 {
			t.Errorf("the next leader started it %d times in an hour", n)
		}
		if s, _ := f.c.DriftStatus(); len(s.Reports) != 1 || s.Reports[0].Tries.N < 3 {
			t.Errorf("standing %+v", s)
		}
		time.Sleep(3 * time.Hour) // it is left alone now
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it is never started again\n%s", f.dump())
		}
		if n := crash(5 * time.Minute); n < 2 {
			t.Errorf("after it was well for hours its story doesn't begin anew: %d", n)
		}
	})
}

// Repairs wait longer on a host that keeps dropping out, but not on one that is rebooted now and then.
func TestOnlyRecentReturnsHoldRepairs(t *testing.T) {
	for between, isHeld := range map[time.Duration]bool{3 * time.Minute: true, 2 * time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			defer f.startDriftController(driftcontrol.Options{})()
			for range 6 {
				time.Sleep(between)
				f.world.SetCondition("kvm1", sim.Cut)
				time.Sleep(4 * time.Minute)
				f.world.SetCondition("kvm1", sim.Up)
			}
			f.must(f.openHost(1).DestroyDomain(t.Context(), f.only().UUID))
			time.Sleep(4 * time.Minute)
			s, _ := f.c.DriftStatus()
			saysSo := slices.ContainsFunc(s.Waits, func(w string) bool { return strings.Contains(w, "on kvm1 wait until") })
			if isOff := f.runningTotal() == 0; isOff != isHeld || saysSo != isHeld {
				t.Errorf("with %s between outages, the guest is off: %t, and the status is %+v", between, isOff, s)
			}
			time.Sleep(16 * time.Minute)
			if s, _ := f.c.DriftStatus(); f.runningTotal() != 1 || len(s.Waits) > 0 {
				t.Errorf("the wait doesn't end: %+v", s)
			}
		})
	}
}

// When most hosts vanish at once, the controller assumes that it is the one cut off.
func TestCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 5, true)
		f.startController()
		defer f.kill()
		f.wantInstances(5)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		in, host := f.vm(0)
		vanished := 0
		for n := 1; n <= 5 && vanished < 3; n++ {
			if n != host {
				if err := f.world.Do(fmt.Sprintf("cut kvm%d", n)); err != nil {
					t.Fatal(err)
				}
				vanished++
			}
		}
		time.Sleep(30 * time.Second)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if s, _ := f.c.DriftStatus(); s.CutOff == "" || !f.hasNote("cut off") {
			t.Errorf("standing %+v, history %q", s, f.notes())
		}
		if f.powerOf(in.UUID) == hypervisor.PowerRunning {
			t.Error("something was done by who is cut off")
		}
		for n := 1; n <= 5; n++ {
			if err := f.world.Do(fmt.Sprintf("up kvm%d", n)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Minute)
		if s, _ := f.c.DriftStatus(); s.CutOff != "" || len(s.Reports) != 0 {
			t.Errorf("standing %+v", s)
		}
		f.checkPlanEmpty()
	})
}

// An event triggers an immediate observation. A lost event delays it until the next interval.
func TestEventsAreHints(t *testing.T) {
	for _, lost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			defer f.startDriftController(driftcontrol.Options{Interval: time.Hour})()
			time.Sleep(2 * time.Minute)
			if lost {
				if err := f.world.Do("drop * event"); err != nil {
					t.Fatal(err)
				}
			}
			in, host := f.vm(0)
			begun := time.Now()
			if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
			for f.powerOf(in.UUID) != hypervisor.PowerRunning {
				time.Sleep(100 * time.Millisecond)
				if time.Since(begun) > 2*time.Hour {
					t.Fatal("never")
				}
			}
			took := time.Since(begun)
			most := 10 * time.Second
			if lost {
				most = 70 * time.Minute // the next observation and the confirming one
			}
			if took > most {
				t.Errorf("events lost: %v; it took %v", lost, took)
			}
		})
	}
}

// A drain that could not go on because a host was away goes on when it is back, after a while.
func TestUnfinishedGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		if err := f.world.Do("cut kvm1"); err != nil {
			t.Fatal(err)
		}
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(10 * time.Minute)
		if f.runningByHost()["kvm1"] == 0 {
			t.Fatalf("nothing to drain: %v", f.runningByHost())
		}
		if err := f.world.Do("up kvm1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if on := f.runningByHost(); on["kvm1"] != 0 || on["kvm2"] != 4 {
			t.Errorf("guests on %v; waits %+v\n%s", on, func() any { s, _ := f.c.DriftStatus(); return s }(), f.dump())
		}
		f.checkPlanEmpty()
	})
}

// A cancelled operation isn't retried until something new is approved for its instance.
func TestCancelledStaysCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		defer f.startDriftController(driftcontrol.Options{})()
		f.c.Halt()
		f.wantInstances(2)
		f.approve()
		if _, err := f.rec.Propose(t.Context(),
			state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		for _, op := range f.rec.State().Operations.All() {
			if op.Phase == state.Pending && op.Action == state.Create {
				t.Errorf("%s of %s was approved again", op.Action, op.Instance)
			}
		}
	})
}

// Repairs need approval if auto_apply is none or if they would disturb a guest.
func TestRepairsAreJudged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.setSettings(state.Settings{AutoApply: state.ApplyNone})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		in, host := f.vm(0)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if s, _ := f.c.DriftStatus(); len(s.Waits) == 0 || len(s.Reports) != 1 ||
			f.powerOf(in.UUID) == hypervisor.PowerRunning {
			t.Errorf("standing %+v", s)
		}
		f.setSettings(state.Settings{})
		time.Sleep(time.Minute)
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it isn't started when that is allowed\n%s", f.dump())
		}
	})
}

// The drift controller covers a fleet that is created after it starts, and unrelated events on a host don't delay a
// confirmation there.
func TestKeptFromTheBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(100 * time.Millisecond)
		f.wantInstances(2)
		f.apply()
		time.Sleep(3 * time.Second)
		in, host := f.vm(0)
		other, _ := f.vm(1)
		h := f.openHost(host)
		begun := time.Now()
		if err := h.DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		for f.powerOf(in.UUID) != hypervisor.PowerRunning {
			time.Sleep(500 * time.Millisecond)
			d, err := h.GetDomain(t.Context(), other.UUID)
			if err == nil {
				err = h.SetStamp(t.Context(), other.UUID, *d.Stamp) // causes an event but no drift
			}
			if err != nil {
				t.Fatal(err)
			}
			if time.Since(begun) > 10*time.Second {
				t.Fatalf("not started after %v", time.Since(begun))
			}
		}
	})
}

// The guest was started by hand before its block said that it runs, so no start has told the record.
func TestGuestThatWasStartedByHandIsKeptRunning(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.setPower(spec.Stopped)
		f.apply()
		in, host := f.vm(0)
		f.must(f.openHost(host).StartDomain(t.Context(), in.UUID))
		f.setPower(spec.Running)
		f.apply()
		f.checkConverged()
		defer f.startDriftController(driftcontrol.Options{})()
		f.must(f.openHost(host).DestroyDomain(t.Context(), in.UUID))
		time.Sleep(5 * time.Minute)
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it stays off\n%s", f.dump())
		}
	})
}
