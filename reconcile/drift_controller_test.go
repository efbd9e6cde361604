package reconcile_test

import (
	"context"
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

// startDriftController runs a drift controller for the lab until stop is called. It returns once the controller is at
// work, because approvals behave differently without one.
func (l *lab) startDriftController(opts driftcontrol.Options) (stop func()) {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.c.RunDriftController(ctx, opts) }()
	synctest.Wait()
	return func() {
		cancel()
		<-ended
	}
}

// openHost connects to a host directly, bypassing the controller.
func (l *lab) openHost(host int) hypervisor.Host {
	l.t.Helper()
	name := fmt.Sprintf("kvm%d", host)
	h, err := l.world.Open(l.t.Context(),
		hypervisor.Target{Name: name, URI: "sim://" + name, VCPUs: 16, MemoryMiB: 65536, DiskMiB: 1 << 20})
	if err != nil {
		l.t.Fatal(err)
	}
	return h
}

// vm returns the instance that the record has, and the number of its host.
func (l *lab) vm(n int) (*state.Instance, int) {
	l.t.Helper()
	in, ok := l.rec.State().Instances.Get(string(spec.NewAddress("instance", "vm").Index(n)))
	if !ok {
		l.t.Fatalf("vm[%d] is not in the record", n)
	}
	var host int
	if _, err := fmt.Sscanf(l.hostName(in.Host), "kvm%d", &host); err != nil {
		l.t.Fatal(err)
	}
	return in, host
}

// powerOf returns a domain's true power state, or "" if it doesn't exist.
func (l *lab) powerOf(uuid string) hypervisor.Power {
	for _, d := range l.world.Truth().Domains {
		if d.UUID == uuid {
			return d.Power
		}
	}
	return ""
}

// setSettings writes the settings for automatic actions to the record.
func (l *lab) setSettings(s state.Settings) {
	l.t.Helper()
	r, err := l.rec.Propose(l.t.Context(), state.Command{SetSettings: &state.SetSettings{Settings: s, By: "test"}})
	if err != nil || r.Refused != nil {
		l.t.Fatal(err, r.Refused)
	}
}

// reports lists the drift reports as "kind address".
func (l *lab) reports() []string {
	l.t.Helper()
	s, ok := l.c.DriftStatus()
	if !ok {
		l.t.Fatal("nobody keeps the fleet")
	}
	var all []string
	for _, r := range s.Reports {
		all = append(all, fmt.Sprintf("%s %s", r.Kind, r.Address))
	}
	return all
}

// notes lists the drift events in the history.
func (l *lab) notes() []string {
	var all []string
	for _, e := range l.rec.State().History.All() {
		if e.Kind == "drift" {
			all = append(all, fmt.Sprintf("%s %s", e.Address, e.Message))
		}
	}
	return all
}

func (l *lab) hasNote(text string) bool {
	return slices.ContainsFunc(l.notes(), func(n string) bool { return strings.Contains(n, text) })
}

// A guest that was started elsewhere by hand is frozen, whatever the settings say.
func TestStartedElsewhereFreezes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		l := newLab(t, 2, true)
		l.setSettings(state.Settings{
			AutoApply: state.ApplyNone,
			Drift:     map[string]state.DriftPolicy{"elsewhere": state.DriftIgnore, "missing": state.DriftMend},
		})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		in, host := l.vm(0)
		var def hypervisor.Definition
		for _, d := range l.world.Truth().Domains {
			def = d.Definition
		}
		from, to := l.openHost(host), l.openHost(3-host)
		for _, err := range []error{
			from.DestroyDomain(ctx, in.UUID), from.UndefineDomain(ctx, in.UUID), to.DefineDomain(ctx, def),
			to.StartDomain(ctx, in.UUID),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		now, _ := l.vm(0)
		if now.Phase != state.Frozen || !strings.Contains(now.Why, "recorded on") {
			t.Errorf("it is %s: %s; history %q", now.Phase, now.Why, l.notes())
		}
		if l.runningTotal() != 1 {
			t.Errorf("it runs %d times", l.runningTotal())
		}
	})
}

// A guest that stops again and again is started less and less often, also by the next leader.
func TestCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		l.wantInstances(1)
		l.apply()
		stop := l.startDriftController(driftcontrol.Options{})
		in, host := l.vm(0)
		h := l.openHost(host)
		starts := func() int {
			for _, d := range l.world.Truth().Domains {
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
				if l.powerOf(in.UUID) == hypervisor.PowerRunning {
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
		l.kill()
		l.startController()
		defer l.kill()
		defer l.startDriftController(driftcontrol.Options{})()
		if n := crash(time.Hour); n > 2 {
			t.Errorf("the next leader started it %d times in an hour", n)
		}
		if s, _ := l.c.DriftStatus(); len(s.Reports) != 1 || s.Reports[0].Tries.N < 3 {
			t.Errorf("standing %+v", s)
		}
		time.Sleep(3 * time.Hour) // it is left alone now
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it is never started again\n%s", l.dump())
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
			l := newLab(t, 1, false)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			defer l.startDriftController(driftcontrol.Options{})()
			for range 6 {
				time.Sleep(between)
				l.world.SetCondition("kvm1", sim.Cut)
				time.Sleep(4 * time.Minute)
				l.world.SetCondition("kvm1", sim.Up)
			}
			l.must(l.openHost(1).DestroyDomain(t.Context(), l.only().UUID))
			time.Sleep(4 * time.Minute)
			s, _ := l.c.DriftStatus()
			saysSo := slices.ContainsFunc(s.Waits, func(w string) bool { return strings.Contains(w, "on kvm1 wait until") })
			if isOff := l.runningTotal() == 0; isOff != isHeld || saysSo != isHeld {
				t.Errorf("with %s between outages, the guest is off: %t, and the status is %+v", between, isOff, s)
			}
			time.Sleep(16 * time.Minute)
			if s, _ := l.c.DriftStatus(); l.runningTotal() != 1 || len(s.Waits) > 0 {
				t.Errorf("the wait doesn't end: %+v", s)
			}
		})
	}
}

// When most hosts vanish at once, the controller assumes that it is the one cut off.
func TestCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 5, true)
		l.startController()
		defer l.kill()
		l.wantInstances(5)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		in, host := l.vm(0)
		vanished := 0
		for n := 1; n <= 5 && vanished < 3; n++ {
			if n != host {
				if err := l.world.Do(fmt.Sprintf("cut kvm%d", n)); err != nil {
					t.Fatal(err)
				}
				vanished++
			}
		}
		time.Sleep(30 * time.Second)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if s, _ := l.c.DriftStatus(); s.CutOff == "" || !l.hasNote("cut off") {
			t.Errorf("standing %+v, history %q", s, l.notes())
		}
		if l.powerOf(in.UUID) == hypervisor.PowerRunning {
			t.Error("something was done by who is cut off")
		}
		for n := 1; n <= 5; n++ {
			if err := l.world.Do(fmt.Sprintf("up kvm%d", n)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Minute)
		if s, _ := l.c.DriftStatus(); s.CutOff != "" || len(s.Reports) != 0 {
			t.Errorf("standing %+v", s)
		}
		l.checkPlanEmpty()
	})
}

// An event triggers an immediate observation. A lost event delays it until the next interval.
func TestEventsAreHints(t *testing.T) {
	for _, lost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			defer l.startDriftController(driftcontrol.Options{Interval: time.Hour})()
			time.Sleep(2 * time.Minute)
			if lost {
				if err := l.world.Do("drop * event"); err != nil {
					t.Fatal(err)
				}
			}
			in, host := l.vm(0)
			begun := time.Now()
			if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
			for l.powerOf(in.UUID) != hypervisor.PowerRunning {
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
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		if err := l.world.Do("cut kvm1"); err != nil {
			t.Fatal(err)
		}
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(10 * time.Minute)
		if l.runningByHost()["kvm1"] == 0 {
			t.Fatalf("nothing to drain: %v", l.runningByHost())
		}
		if err := l.world.Do("up kvm1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if on := l.runningByHost(); on["kvm1"] != 0 || on["kvm2"] != 4 {
			t.Errorf("guests on %v; waits %+v\n%s", on, func() any { s, _ := l.c.DriftStatus(); return s }(), l.dump())
		}
		l.checkPlanEmpty()
	})
}

// A cancelled operation isn't retried until something new is approved for its instance.
func TestCancelledStaysCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		defer l.startDriftController(driftcontrol.Options{})()
		l.c.Halt()
		l.wantInstances(2)
		l.approve()
		if _, err := l.rec.Propose(t.Context(),
			state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		for _, op := range l.rec.State().Operations.All() {
			if op.Phase == state.Pending && op.Action == state.Create {
				t.Errorf("%s of %s was approved again", op.Action, op.Instance)
			}
		}
	})
}

// Repairs need approval if auto_apply is none or if they would disturb a guest.
func TestRepairsAreJudged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.setSettings(state.Settings{AutoApply: state.ApplyNone})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		in, host := l.vm(0)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if s, _ := l.c.DriftStatus(); len(s.Waits) == 0 || len(s.Reports) != 1 ||
			l.powerOf(in.UUID) == hypervisor.PowerRunning {
			t.Errorf("standing %+v", s)
		}
		l.setSettings(state.Settings{})
		time.Sleep(time.Minute)
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it isn't started when that is allowed\n%s", l.dump())
		}
	})
}

// The drift controller covers a fleet that is created after it starts, and unrelated events on a host don't delay a
// confirmation there.
func TestKeptFromTheBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(100 * time.Millisecond)
		l.wantInstances(2)
		l.apply()
		time.Sleep(3 * time.Second)
		in, host := l.vm(0)
		other, _ := l.vm(1)
		h := l.openHost(host)
		begun := time.Now()
		if err := h.DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		for l.powerOf(in.UUID) != hypervisor.PowerRunning {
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
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.setPower(spec.Stopped)
		l.apply()
		in, host := l.vm(0)
		l.must(l.openHost(host).StartDomain(t.Context(), in.UUID))
		l.setPower(spec.Running)
		l.apply()
		l.checkConverged()
		defer l.startDriftController(driftcontrol.Options{})()
		l.must(l.openHost(host).DestroyDomain(t.Context(), in.UUID))
		time.Sleep(5 * time.Minute)
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("it stays off\n%s", l.dump())
		}
	})
}
