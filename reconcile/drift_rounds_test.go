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
	for name, look := range map[string]func(f *fleet){
		"housekeeping": func(*fleet) { time.Sleep(10 * time.Minute) },
		"a plan": func(f *fleet) {
			f.plan()
			f.setSettings(state.Settings{CapCount: 7}) // something to act on
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				defer f.startDriftController(driftcontrol.Options{
					Interval: 4 * time.Hour, Confirm: time.Hour, Housekeeping: 8 * time.Minute,
				})()
				time.Sleep(2 * time.Minute)
				if err := f.world.Do("drop * event"); err != nil {
					t.Fatal(err)
				}
				in, host := f.vm(0)
				if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
					t.Fatal(err)
				}
				look(f)
				time.Sleep(5 * time.Minute)
				if f.powerOf(in.UUID) == hypervisor.PowerRunning {
					t.Errorf("it was started before anything was confirmed; history %q", f.notes())
				}
				time.Sleep(10 * time.Hour)
				if f.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("it was never started; history %q\n%s", f.notes(), f.dump())
				}
			})
		})
	}
}

// A failing offer is retried with backoff and blocks nothing else.
func TestOfferThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		f.beginAtFloor()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy { return planner.Policy{} },
		})()
		time.Sleep(2 * time.Minute)
		in, host := f.vm(0) // While vm[1] is being started, the plan would have no termination that needs approval.
		before := f.copySpec()
		f.wantInstances(1)
		wanted := f.copySpec()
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
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Minute)
		if n := tries.Load(); n < 5 || n > 20 {
			t.Errorf("tried %d times in ten minutes", n)
		}
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("nothing is mended beside it\n%s", f.dump())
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
			f := newFleet(t, 1, false)
			f.startController()
			defer f.kill()
			f.c.Halt()
			room := func(ram spec.MiB) {
				f.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 64, RAM: ram, Disk: 1 << 20}
				f.approve()
				if _, err := f.rec.Propose(t.Context(),
					state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
					t.Fatal(err)
				}
			}
			f.wantInstances(n)
			room(65536)
			f.wantInstances(n + 1)
			room(1200) // for one
			defer f.startDriftController(driftcontrol.Options{})()
			time.Sleep(10 * time.Minute)
			var created []spec.Address
			for _, op := range f.rec.State().Operations.All() {
				if op.Phase == state.Pending && op.Action == state.Create {
					created = append(created, op.Instance)
				}
			}
			if s, _ := f.c.DriftStatus(); found != slices.Equal(created, []spec.Address{f.spec.Instances[n].Address}) ||
				found != (len(s.Waits) == 0) {
				t.Errorf("%d were cancelled: approved %v, waits %q", n, created, s.Waits)
			}
		})
	}
}

// The pause after a round grows with its planning time. A host that keeps the plan waiting must not lengthen it.
func TestSlowHostDelaysNoRestartElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(2)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		f.apply()
		f.spec.Instances[0].Host = ""
		f.apply()
		f.setMode(1, spec.ModeDrain)
		f.withdrawn() // Each plan now asks kvm1 about the guest that should leave it.
		f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "InspectDisks", After: 25 * time.Second, Times: 1})
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(30 * time.Second)
		if f.world.TriggeredFaults()[sim.Delay] == 0 {
			t.Fatal("no plan has waited for kvm1")
		}
		in, host := f.vm(1)
		f.must(f.openHost(host).DestroyDomain(t.Context(), in.UUID))
		time.Sleep(30 * time.Second)
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("a guest elsewhere isn't started:\n%s", f.dump())
		}
	})
}

// Withdrawn work isn't retried and blocks nothing else. The cases are stopping and moving a guest, and releasing a
// host.
func TestWhatIsWithdrawnStopsNothingElse(t *testing.T) {
	for name, edit := range map[string]func(f *fleet){
		"two changes of one guest": func(f *fleet) {
			f.setMode(1, spec.ModeDrain)
			f.spec.Instances[0].State = spec.Stopped
		},
		"a host's release": func(f *fleet) { f.spec.Hosts = f.spec.Hosts[:2] },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(2)
				f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
				f.apply()
				f.spec.Instances[0].Host = ""
				f.apply()
				edit(f)
				f.withdrawn()
				approvals := f.rec.State().Approvals
				defer f.startDriftController(driftcontrol.Options{})()
				time.Sleep(2 * time.Minute)
				if s, _ := f.c.DriftStatus(); f.rec.State().Approvals != approvals || len(s.Waits) != 0 {
					t.Fatalf("what was withdrawn isn't left alone: waits %q\n%s", s.Waits, f.dump())
				}
				in, host := f.vm(1)
				if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Minute)
				if s, _ := f.c.DriftStatus(); f.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("a guest elsewhere isn't started: waits %q\n%s", s.Waits, f.dump())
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
		f := newFleet(t, 1, false)
		rec := &noteLosingRecord{Record: f.rec}
		f.record = rec
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		rec.times.Store(1) // lose the note about the drift
		in, host := f.vm(0)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		for _, text := range []string{"stopped: ", "start: it was found stopped"} {
			if !f.hasNote(text) {
				t.Errorf("the history doesn't say %q: %q", text, f.notes())
			}
		}
		if rec.times.Load() > 0 {
			t.Error("nothing was to be noted")
		}
	})
}
