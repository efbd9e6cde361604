package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// Drift observed only by another caller or by housekeeping isn't repaired until the drift controller has confirmed it.
func TestUnconfirmedIsLeft(t *testing.T) {
	for name, look := range map[string]func(l *lab){
		"housekeeping": func(*lab) { time.Sleep(10 * time.Minute) },
		"a plan": func(l *lab) {
			l.plan()
			l.setSettings(state.Settings{CapCount: 7}) // something to act on
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				defer l.startDriftController(driftcontrol.Options{
					Interval: 4 * time.Hour, Confirm: time.Hour, Housekeeping: 8 * time.Minute,
				})()
				time.Sleep(2 * time.Minute)
				if err := l.world.Do("drop * event"); err != nil {
					t.Fatal(err)
				}
				in, host := l.vm(0)
				if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
					t.Fatal(err)
				}
				look(l)
				time.Sleep(5 * time.Minute)
				if l.powerOf(in.UUID) == hypervisor.PowerRunning {
					t.Errorf("it was started before anything was confirmed; history %q", l.notes())
				}
				time.Sleep(10 * time.Hour)
				if l.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("it was never started; history %q\n%s", l.notes(), l.dump())
				}
			})
		})
	}
}

// A failing offer is retried with backoff and blocks nothing else.
func TestOfferThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		l.beginAtFloor()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy { return planner.Policy{} },
		})()
		time.Sleep(2 * time.Minute)
		in, host := l.vm(0) // While vm[1] is being started, the plan would have no termination that needs approval.
		before := l.copySpec()
		l.wantInstances(1)
		wanted := l.copySpec()
		wanted.Images[0].Unverified = true // This needs the next level.
		var tries atomic.Int32
		offers.Put(driftcontrol.Offer{
			Spec: &wanted, By: "test", Folder: "/srv/fleet", Done: func(_ driftcontrol.Decision, err error) {
				n := tries.Add(1)
				if err == nil {
					t.Error("the record has taken a spec of a higher level")
				}
				if n > 1000 {
					panic(fmt.Sprintf("tried %d times: %v", n, err))
				}
			},
		})
		time.Sleep(time.Minute)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Minute)
		if n := tries.Load(); n < 5 || n > 20 {
			t.Errorf("tried %d times in ten minutes", n)
		}
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("nothing is mended beside it\n%s", l.dump())
		}
		done := make(chan driftcontrol.Decision, 1)
		offers.Put(driftcontrol.Offer{
			Spec: &before, By: "test", Folder: "/srv/fleet", Done: func(o driftcontrol.Decision, err error) {
				if err != nil {
					t.Error(err)
				}
				done <- o
			},
		})
		begun := time.Now()
		if o := <-done; !o.Same || time.Since(begun) > time.Second {
			t.Errorf("a newer save waited %v for the one that failed: %+v", time.Since(begun), o)
		}
	})
}

// Excluding one change can make room for another, repeatedly. The drift controller follows that chain up to a limit.
func TestWhatIsLeftOutMakesRoom(t *testing.T) {
	for n, found := range map[int]bool{12: true, 20: false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			l.startController()
			defer l.kill()
			l.c.Halt()
			room := func(ram spec.MiB) {
				l.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 64, RAM: ram, Disk: 1 << 20}
				l.approve()
				if _, err := l.rec.Propose(t.Context(),
					state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
					t.Fatal(err)
				}
			}
			l.wantInstances(n)
			room(65536)
			l.wantInstances(n + 1)
			room(1200) // for one
			defer l.startDriftController(driftcontrol.Options{})()
			time.Sleep(10 * time.Minute)
			var created []spec.Address
			for _, op := range l.rec.State().Operations.All() {
				if op.Phase == state.Pending && op.Action == state.Create {
					created = append(created, op.Instance)
				}
			}
			if s, _ := l.c.DriftStatus(); found != slices.Equal(created, []spec.Address{l.spec.Instances[n].Address}) ||
				found != (len(s.Waits) == 0) {
				t.Errorf("%d were cancelled: approved %v, waits %q", n, created, s.Waits)
			}
		})
	}
}

// withdrawn approves the lab's spec without executing it, cancels all its operations, and restarts the controller.
func (l *lab) withdrawn() {
	l.t.Helper()
	l.c.Halt()
	ids := l.approve()
	if len(ids) == 0 {
		l.t.Fatal("nothing was to be done: the test tests nothing")
	}
	if _, err := l.rec.Propose(l.t.Context(),
		state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
		l.t.Fatal(err)
	}
	l.kill()
	l.startController()
}

// The pause after a round grows with its planning time. A host that keeps the plan waiting must not lengthen it.
func TestSlowHostDelaysNoRestartElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(2)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		l.apply()
		l.spec.Instances[0].Host = ""
		l.apply()
		l.setMode(1, spec.ModeDrain)
		l.withdrawn() // Each plan now asks kvm1 about the guest that should leave it.
		l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "InspectDisks", After: 25 * time.Second, Times: 1})
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(30 * time.Second)
		if l.world.TriggeredFaults()[sim.Delay] == 0 {
			t.Fatal("no plan has waited for kvm1")
		}
		in, host := l.vm(1)
		l.must(l.openHost(host).DestroyDomain(t.Context(), in.UUID))
		time.Sleep(30 * time.Second)
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("a guest elsewhere isn't started:\n%s", l.dump())
		}
	})
}

// Withdrawn work isn't retried and blocks nothing else. The cases are stopping and moving a guest, and releasing a
// host.
func TestWhatIsWithdrawnStopsNothingElse(t *testing.T) {
	for name, edit := range map[string]func(l *lab){
		"two changes of one guest": func(l *lab) {
			l.setMode(1, spec.ModeDrain)
			l.spec.Instances[0].State = spec.Stopped
		},
		"a host's release": func(l *lab) { l.spec.Hosts = l.spec.Hosts[:2] },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				defer func() { l.kill() }()
				l.wantInstances(2)
				l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
				l.apply()
				l.spec.Instances[0].Host = ""
				l.apply()
				edit(l)
				l.withdrawn()
				approvals := l.rec.State().Approvals
				defer l.startDriftController(driftcontrol.Options{})()
				time.Sleep(2 * time.Minute)
				if s, _ := l.c.DriftStatus(); l.rec.State().Approvals != approvals || len(s.Waits) != 0 {
					t.Fatalf("what was withdrawn isn't left alone: waits %q\n%s", s.Waits, l.dump())
				}
				in, host := l.vm(1)
				if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Minute)
				if s, _ := l.c.DriftStatus(); l.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("a guest elsewhere isn't started: waits %q\n%s", s.Waits, l.dump())
				}
			})
		})
	}
}

// noteLosingRecord is a record that fails the next few notes.
type noteLosingRecord struct {
	reconcile.Record
	times atomic.Int32
}

func (f *noteLosingRecord) ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	if commands[0].Note != nil && f.times.Add(-1) >= 0 {
		return nil, errors.New("not now")
	}
	return f.Record.ProposeAll(ctx, commands...)
}

// A note that couldn't be written to the history is retried later.
func TestUnwrittenNotesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		rec := &noteLosingRecord{Record: l.rec}
		l.record = rec
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		rec.times.Store(1) // lose the note about the drift
		in, host := l.vm(0)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		for _, text := range []string{"stopped: ", "start: it was found stopped"} {
			if !l.hasNote(text) {
				t.Errorf("the history doesn't say %q: %q", text, l.notes())
			}
		}
		if rec.times.Load() > 0 {
			t.Error("nothing was to be noted")
		}
	})
}
