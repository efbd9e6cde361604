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
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		l.apply() // claims the hosts
		l.wantInstances(1)
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StartDomain", After: time.Hour})
		l.approve()
		for len(l.world.Truth().Domains) == 0 {
			time.Sleep(time.Second) // virtual
		}
		l.kill()
		l.world.ClearFaults("*")
		if n := len(l.rec.State().Running()); n != 1 {
			t.Fatalf("%d operations run: the test tests nothing\n%s", n, l.dump())
		}
		l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Incomplete: true}})
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		l.startController()
		if err := l.c.Housekeeping(t.Context()); err != nil {
			t.Error(err)
		}
		if n := len(l.world.Truth().Domains); n != 1 {
			t.Fatalf("%d domains after a sweep, want 1", n)
		}
		if p := l.plan(); len(p.Operations) > 0 {
			t.Errorf("beside the guest: %+v", p.Operations)
		}
		wanted := l.copySpec()
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		after, ok := l.rec.State().Instances.Get("instance.vm[0]")
		if !ok || after.UUID != in.UUID || after.Phase != state.Active {
			t.Errorf("after the takeover: %+v", after)
		}
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("%d guests run, want 1\n%s", l.runningTotal(), l.dump())
		}
		l.checkPlanEmpty()
	})
}

func (l *lab) mustCommit(c state.Command) {
	l.t.Helper()
	if r, err := l.rec.Propose(l.t.Context(), c); err != nil || r.Refused != nil {
		l.t.Fatal(err, r.Refused)
	}
}

// restore switches to an older record as if it were restored from an archive.
func (l *lab) restore(old state.State) {
	l.t.Helper()
	worked := l.rec.State().Epoch
	l.useOldRecord(old)
	l.mustCommit(state.Command{Outdate: &state.Outdate{Why: state.OutcomeUnknown, Incomplete: true}})
	l.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
	l.startController()
}

// TestHostThatAnsweredOnceAfterARestore: a host that joined after the archive was saved has a guest and then becomes
// unreachable. Neither an approval nor a takeover without the host recreates the guest.
func TestHostThatAnsweredOnceAfterARestore(t *testing.T) {
	for name, look := range map[string]func(*lab){
		"approved": func(l *lab) {
			l.approve()
			l.world.SetCondition("kvm3", sim.Cut)
		},
		"taken over": func(l *lab) {
			l.world.SetCondition("kvm3", sim.Cut)
			wanted := l.copySpec()
			if err := l.c.Takeover(l.t.Context(), &wanted, nil, "test"); err == nil {
				l.t.Error("a takeover without one of the hosts says nothing of it")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, false)
				hosts := l.spec.Hosts
				l.spec.Hosts = hosts[:2]
				l.startController()
				l.apply() // claims the hosts
				old := l.rec.State()
				l.spec.Hosts = hosts
				l.setMode(1, spec.ModeDrain)
				l.setMode(2, spec.ModeDrain)
				l.wantInstances(1)
				l.apply()
				if l.runningByHost()["kvm3"] != 1 {
					t.Fatalf("it runs on %v: the test tests nothing", l.runningByHost())
				}
				l.kill()
				l.setMode(1, spec.ModeActive)
				l.setMode(2, spec.ModeActive)
				l.restore(old)
				defer func() { l.kill() }()
				look(l)
				if p := l.plan(); p.Summary.Create > 0 {
					t.Errorf("it is made a second time: %+v", p.Operations)
				}
				l.apply()
				if l.runningTotal() != 1 {
					t.Errorf("%v run\n%s", l.runningByHost(), l.dump())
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
			l := newLab(t, 2, false)
			l.startController()
			l.wantInstances(1)
			l.apply()
			old := l.rec.State()
			first := l.world.Truth().Domains[0]
			l.wantInstances(0)
			l.apply()
			l.passDays(1) // its disks go
			l.wantInstances(1)
			l.apply()
			next := l.world.Truth().Domains[0]
			l.kill()
			if former {
				if err := l.openHost(2).DefineDomain(t.Context(), first.Definition); err != nil {
					t.Fatal(err)
				}
			}
			l.restore(old)
			defer func() { l.kill() }()
			if p := l.plan(); len(p.Operations) > 0 {
				t.Errorf("former %t: beside the guest: %+v", former, p.Operations)
			}
			wanted := l.copySpec()
			err := l.c.Takeover(t.Context(), &wanted, nil, "test")
			if former {
				if st := l.rec.State(); err == nil || !st.Incomplete || len(st.Unread()) != 1 {
					t.Errorf("a domain was left alone: %v; %d hosts unread, incomplete %t",
						err, len(st.Unread()), st.Incomplete)
				}
				if err := l.openHost(2).UndefineDomain(t.Context(), first.UUID); err != nil {
					t.Fatal(err)
				}
				err = l.c.Takeover(t.Context(), &wanted, nil, "test")
			}
			if err != nil {
				t.Fatal(err)
			}
			if in, _ := l.vm(0); in.UUID != next.UUID || in.UUID == first.UUID {
				t.Errorf("former %t: %s is recorded, %s runs", former, in.UUID, next.UUID)
			}
			l.apply()
			l.checkPlanEmpty()
			if st := l.rec.State(); st.Incomplete || len(st.Unread()) > 0 || l.runningTotal() != 1 {
				t.Errorf("former %t: incomplete %t, %d hosts unread, %v run",
					former, st.Incomplete, len(st.Unread()), l.runningByHost())
			}
		})
	}
}

func TestTakeoverOfARebuildThatWasUnderWay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.kill()
		var old state.State
		l.startWithHook("define", operation.Before, func() { old = l.rec.State() })
		l.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm[0]"})
		rebuilt := l.only().Disks[0].Path
		l.kill()
		l.restore(old)
		l.takeover()
		if root := l.only().Disks[0].Path; root != rebuilt {
			t.Errorf("%s is recorded, and the guest runs on %s", root, rebuilt)
		}
		if p := l.plan(); len(p.Operations)+len(p.Errors) > 0 {
			t.Errorf("the plan has %+v %+v", p.Operations, p.Errors)
		}
	})
}

// TestDriftControllerReadsHosts: after a restore, a reachable host with nothing unknown on it is marked read by its
// first observation.
func TestDriftControllerReadsHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(2)
		l.apply()
		l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "moved", GoesOn: true}})
		if len(l.rec.State().Unread()) != 2 {
			t.Fatal("no host is unread: the test tests nothing")
		}
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(5 * time.Minute)
		if st := l.rec.State(); len(st.Unread()) > 0 || st.Incomplete {
			t.Errorf("%d hosts are unread, incomplete %t", len(st.Unread()), st.Incomplete)
		}
	})
}
