package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestAbandonedCreateKeepsItsGuest restores an archive saved during a create, in a fleet with a second host. The guest
// is neither duplicated nor cleaned up, and a takeover finds it.
func TestAbandonedCreateKeepsItsGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		f.apply() // claims the hosts
		f.wantInstances(1)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StartDomain", After: time.Hour})
		f.approve()
		for len(f.world.Truth().Domains) == 0 {
			time.Sleep(time.Second) // virtual
		}
		f.kill()
		f.world.ClearFaults("*")
		if n := len(f.rec.State().Running()); n != 1 {
			t.Fatalf("%d operations run: the test tests nothing\n%s", n, f.dump())
		}
		f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Incomplete: true}})
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		f.startController()
		if err := f.c.Housekeeping(t.Context()); err != nil {
			t.Error(err)
		}
		if n := len(f.world.Truth().Domains); n != 1 {
			t.Fatalf("%d domains after a sweep, want 1", n)
		}
		if p := f.plan(); len(p.Operations) > 0 {
			t.Errorf("beside the guest: %+v", p.Operations)
		}
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		after, ok := f.rec.State().Instances.Get("instance.vm[0]")
		if !ok || after.UUID != in.UUID || after.Phase != state.Active {
			t.Errorf("after the takeover: %+v", after)
		}
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("%d guests run, want 1\n%s", f.runningTotal(), f.dump())
		}
		f.checkPlanEmpty()
	})
}

// TestHostThatAnsweredOnceAfterARestore: a host that joined after the archive was saved has a guest and then becomes
// unreachable. Neither an approval nor a takeover without the host recreates the guest.
func TestHostThatAnsweredOnceAfterARestore(t *testing.T) {
	for name, look := range map[string]func(*fleet){
		"approved": func(f *fleet) {
			f.approve()
			f.world.SetCondition("kvm3", sim.Cut)
		},
		"taken over": func(f *fleet) {
			f.world.SetCondition("kvm3", sim.Cut)
			wanted := f.copySpec()
			if err := f.c.Takeover(f.t.Context(), &wanted, nil, "test"); err == nil {
				f.t.Error("a takeover without one of the hosts says nothing of it")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, false)
				hosts := f.spec.Hosts
				f.spec.Hosts = hosts[:2]
				f.startController()
				f.apply() // claims the hosts
				old := f.rec.State()
				f.spec.Hosts = hosts
				f.setMode(1, spec.ModeDrain)
				f.setMode(2, spec.ModeDrain)
				f.wantInstances(1)
				f.apply()
				if f.runningByHost()["kvm3"] != 1 {
					t.Fatalf("it runs on %v: the test tests nothing", f.runningByHost())
				}
				f.kill()
				f.setMode(1, spec.ModeActive)
				f.setMode(2, spec.ModeActive)
				f.restore(old)
				defer func() { f.kill() }()
				look(f)
				if p := f.plan(); p.Summary.Create > 0 {
					t.Errorf("it is made a second time: %+v", p.Operations)
				}
				f.apply()
				if f.runningTotal() != 1 {
					t.Errorf("%v run\n%s", f.runningByHost(), f.dump())
				}
			})
		})
	}
}

// TestTakeoverOfALaterLife: the archive has an incarnation that has since been replaced. A takeover records the new
// one, unless the old one may still exist.
func TestTakeoverOfALaterLife(t *testing.T) {
	for _, former := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.startController()
			f.wantInstances(1)
			f.apply()
			old := f.rec.State()
			first := f.world.Truth().Domains[0]
			f.wantInstances(0)
			f.apply()
			f.passDays(1) // its disks go
			f.wantInstances(1)
			f.apply()
			next := f.world.Truth().Domains[0]
			f.kill()
			if former {
				if err := f.openHost(2).DefineDomain(t.Context(), first.Definition); err != nil {
					t.Fatal(err)
				}
			}
			f.restore(old)
			defer func() { f.kill() }()
			if p := f.plan(); len(p.Operations) > 0 {
				t.Errorf("former %t: beside the guest: %+v", former, p.Operations)
			}
			wanted := f.copySpec()
			err := f.c.Takeover(t.Context(), &wanted, nil, "test")
			if former {
				if st := f.rec.State(); err == nil || !st.Incomplete || len(st.Unread()) != 1 {
					t.Errorf("a domain was left alone: %v; %d hosts unread, incomplete %t",
						err, len(st.Unread()), st.Incomplete)
				}
				if err := f.openHost(2).UndefineDomain(t.Context(), first.UUID); err != nil {
					t.Fatal(err)
				}
				err = f.c.Takeover(t.Context(), &wanted, nil, "test")
			}
			if err != nil {
				t.Fatal(err)
			}
			if in, _ := f.vm(0); in.UUID != next.UUID || in.UUID == first.UUID {
				t.Errorf("former %t: %s is recorded, %s runs", former, in.UUID, next.UUID)
			}
			f.apply()
			f.checkPlanEmpty()
			if st := f.rec.State(); st.Incomplete || len(st.Unread()) > 0 || f.runningTotal() != 1 {
				t.Errorf("former %t: incomplete %t, %d hosts unread, %v run",
					former, st.Incomplete, len(st.Unread()), f.runningByHost())
			}
		})
	}
}

func TestTakeoverOfARebuildThatWasUnderWay(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.kill()
		var old state.State
		f.startWithHook("define", operation.Before, func() { old = f.rec.State() })
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm[0]"})
		rebuilt := f.only().Disks[0].Path
		f.kill()
		f.restore(old)
		f.takeover()
		if root := f.only().Disks[0].Path; root != rebuilt {
			t.Errorf("%s is recorded, and the guest runs on %s", root, rebuilt)
		}
		if p := f.plan(); len(p.Operations)+len(p.Errors) > 0 {
			t.Errorf("the plan has %+v %+v", p.Operations, p.Errors)
		}
	})
}

// TestDriftControllerReadsHosts: after a restore, a reachable host with nothing unknown on it is marked read by its
// first observation.
func TestDriftControllerReadsHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(2)
		f.apply()
		f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "moved", GoesOn: true}})
		if len(f.rec.State().Unread()) != 2 {
			t.Fatal("no host is unread: the test tests nothing")
		}
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(5 * time.Minute)
		if st := f.rec.State(); len(st.Unread()) > 0 || st.Incomplete {
			t.Errorf("%d hosts are unread, incomplete %t", len(st.Unread()), st.Incomplete)
		}
	})
}
