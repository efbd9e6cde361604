package reconcile_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestAFencedHostComesBack: the host starts nothing, and its stale domains are removed before it gets new ones.
func TestAFencedHostComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		f.killHost(1)
		f.apply()
		f.checkConverged()
		if on := f.runningByHost(); on["kvm2"] != 4 {
			t.Errorf("guests run on %v", on)
		}
		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.wantInstances(5)
		ids := f.approve()
		for _, d := range f.world.Truth().Domains {
			if d.Host == "kvm1" && d.Stamp.Address != "instance.vm[4]" {
				t.Errorf("%s is still defined on kvm1 (%s) when something is placed there", d.Stamp.Address, d.Power)
			}
		}
		if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		f.checkConverged()
		if on := f.runningByHost(); on["kvm1"] != 1 || f.runningTotal() != 5 {
			t.Errorf("guests run on %v", on)
		}
	})
}

// The locks of a dead host last as long as its lease on an NFS server. A host that is cut off stands in for that.
func TestEvacuationOutwaitsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.world.SetCondition("kvm1", sim.Cut)
		f.setMode(1, spec.ModeFenced)
		ids := f.approve()
		time.Sleep(110 * time.Second)
		f.world.SetCondition("kvm1", sim.Down)
		if err := f.c.AwaitOperations(t.Context(), ids); err != nil || f.runningByHost()["kvm2"] != 2 {
			t.Errorf("%v\n%s", err, f.dump())
		}
	})
}

// TestTheWordIsWrong: the fenced host is only disconnected and its guests still run. Disk locks prevent duplicate
// guests, nothing is forced, and everything is unchanged when the host returns.
func TestTheWordIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.world.SetCondition("kvm1", sim.Cut)
		f.setMode(1, spec.ModeFenced)
		_ = f.c.AwaitOperations(t.Context(), f.approve())
		said := 0
		for _, op := range f.rec.State().Operations.All() {
			if op.Kind == state.Evacuate && op.Phase == state.Failed &&
				strings.Contains(op.Error, "kvm1 may not be off") && len(op.Tried) == 0 {
				said++
			}
		}
		if on := f.runningByHost(); said != 1 || on["kvm1"] != 1 || on["kvm2"] != 1 {
			t.Errorf("said %d times, guests run on %v\n%s", said, on, f.dump())
		}
		f.world.SetCondition("kvm1", sim.Up)
		p := f.plan()
		if len(p.Operations) > 0 || len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeFencedRuns {
			t.Errorf("when it answers: %+v %+v", p.Operations, p.Errors)
		}
		f.setMode(1, spec.ModeActive)
		if p := f.plan(); len(p.Operations) > 0 || len(p.Errors) > 0 {
			t.Errorf("afterwards: %+v %+v", p.Operations, p.Errors)
		}
	})
}

// A fenced host that names a failed driver is on. Its guests have local disks here, so no lock would stop a second
// copy.
func TestFencedHostWithAFailedDriverIsNotEvacuated(t *testing.T) {
	checkNotEvacuated(t, &hypervisor.SubdriverError{Subdriver: hypervisor.SubdriverQEMU})
}

func TestFencedHostThatIsOnlySlowIsNotEvacuated(t *testing.T) {
	timeout := &hypervisor.TimeoutError{Stage: hypervisor.Reading, After: time.Minute}
	checkNotEvacuated(t, hypervisor.WithSpeaker(timeout, hypervisor.SpeakerLibvirt))
}

func checkNotEvacuated(t *testing.T, cause error) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.expendable()
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Err: fmt.Errorf("%w: %w",
			hypervisor.ErrUnreachable, cause)})
		f.setMode(1, spec.ModeFenced)
		f.approve()
		time.Sleep(time.Hour)
		if on := f.runningByHost(); on["kvm1"] != 1 || on["kvm2"] != 1 {
			t.Errorf("guests run on %v\n%s", on, f.dump())
		}
	})
}

// TestWorkOnADeadHostIsGivenUp: a host dies during an operation. Once it is fenced, the operation is abandoned and the
// guest is evacuated.
func TestWorkOnADeadHostIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
		ids := f.approve()
		time.Sleep(10 * time.Second)
		f.killHost(1)
		f.approve()
		_ = f.c.AwaitOperations(t.Context(), ids)
		f.apply()
		f.checkPlanEmpty()
		if on := f.runningByHost(); on["kvm2"] != 2 {
			t.Errorf("guests run on %v\n%s", on, f.dump())
		}
	})
}

// TestDisksLostWithTheirHost: the lost disks go to the trash when their instance is recreated. They are deleted when
// the host returns, although an instance with the same UUID exists.
func TestDisksLostWithTheirHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.expendable()
		f.apply()
		f.killHost(1)
		f.apply()
		f.checkConverged()
		if on, trash := f.runningByHost(), f.rec.State().Trash.Len(); on["kvm2"] != 2 || trash != 2 {
			t.Errorf("guests run on %v, %d in the trash\n%s", on, trash, f.dump())
		}
		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.apply()
		f.passDays(2)
		f.checkPlanEmpty()
		if trash := f.rec.State().Trash.Len(); trash != 0 || f.runningTotal() != 2 {
			t.Errorf("%d in the trash, %d guests", trash, f.runningTotal())
		}
	})
}

// TestSourceDiesWhileMigrating: a host dies while being drained. Once fenced it blocks nothing: migrating guests have
// either arrived or are evacuated with the rest.
func TestSourceDiesWhileMigrating(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
		for _, stuck := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/stuck=%t", after, stuck), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { dieWhileMigrating(t, after, stuck) })
			})
		}
	}
}

func dieWhileMigrating(t *testing.T, after time.Duration, stuck bool) {
	f := newFleet(t, 3, true)
	f.startController()
	defer f.kill()
	f.wantInstances(6)
	f.apply()
	if stuck {
		f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Times: 1})
	}
	f.setMode(1, spec.ModeDrain)
	f.approve()
	time.Sleep(after)
	f.world.SetCondition("kvm1", sim.Down)
	f.fenceFirstHost()
	f.checkPlanEmpty()
	if on := f.runningByHost(); on["kvm1"] != 0 || f.runningTotal() != 6 {
		t.Errorf("guests run on %v\n%s", on, f.dump())
	}
}

// TestHostDiesWhileCreating: once the host is fenced, the instance is created on another one. The leftovers are deleted
// when the host returns.
func TestHostDiesWhileCreating(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for _, at := range []string{"config-drive", "define", "start", "verify"} {
			t.Run(fmt.Sprintf("%s/shared=%t", at, shared), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { dieWhileCreating(t, at, shared) })
			})
		}
	}
}

func dieWhileCreating(t *testing.T, at string, shared bool) {
	f := newFleet(t, 2, shared)
	f.killHostAt(state.Create, at)
	f.startController()
	defer f.kill()
	f.wantInstances(2)
	f.approve()
	f.fenceFirstHost()
	f.checkPlanEmpty()
	if on := f.runningByHost(); on["kvm2"] != 2 {
		t.Errorf("guests run on %v\n%s", on, f.dump())
	}
	f.world.SetCondition("kvm1", sim.Up)
	f.setMode(1, spec.ModeActive)
	f.apply()
	f.passDays(2)
	f.checkPlanEmpty()
	if trash := f.rec.State().Trash.Len(); trash != 0 || f.runningTotal() != 2 {
		t.Errorf("%d in the trash, %d guests\n%s", trash, f.runningTotal(), f.dump())
	}
}

// TestDestinationDies: the destination of a migration or evacuation dies. Once it is fenced, the guest stays on its
// source or is evacuated again. The destination starts nothing when it returns.
func TestDestinationDies(t *testing.T) {
	for name, c := range map[string]struct {
		shared bool
		steps  []string
		move   func(*fleet)
	}{
		"evacuate": {true, []string{"disks", "define", "start", "verify"}, func(f *fleet) { f.killHost(1) }},
		"live":     {true, []string{"look", "migrate", "moved"}, func(f *fleet) { f.setMode(1, spec.ModeDrain) }},
		"cold": {true, []string{"shutdown", "define", "moved", "start"},
			func(f *fleet) {
				f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
			}},
		"live, local": {false, []string{"prepare", "migrate"}, func(f *fleet) { f.setMode(1, spec.ModeDrain) }},
		"cold, local": {false, []string{"copy", "define"},
			func(f *fleet) {
				f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
			}},
		"rebuild": {false, []string{"disks", "define", "start"}, func(f *fleet) { f.expendable(); f.killHost(1) }},
	} {
		for _, at := range c.steps {
			t.Run(name+"/"+at, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { destinationDies(t, c.shared, c.move, at) })
			})
		}
	}
}

func destinationDies(t *testing.T, shared bool, move func(*fleet), at string) {
	f := newFleet(t, 3, shared)
	f.startController()
	f.wantInstances(1)
	f.applyOnFirst()
	f.kill()
	var once sync.Once
	died := make(chan string, 1)
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == state.Migrate && step == at && when == operation.Before {
			once.Do(func() { name := f.hostName(op.To); f.world.SetCondition(name, sim.Down); died <- name })
		}
	}
	f.startController()
	defer f.kill()
	move(f)
	f.approve()
	time.Sleep(30 * time.Minute)
	var dead string
	select {
	case dead = <-died:
	default:
		t.Fatalf("no host died\n%s", f.dump())
	}
	f.setMode(int(dead[len(dead)-1]-'0'), spec.ModeFenced)
	f.approve()
	time.Sleep(30 * time.Minute)
	f.apply()
	f.checkPlanEmpty()
	if on := f.runningByHost(); on[dead] != 0 || f.runningTotal() != 1 {
		t.Errorf("%s is dead, guests run on %v\n%s", dead, on, f.dump())
	}
	for i := range f.spec.Hosts {
		f.world.SetCondition(f.spec.Hosts[i].Name, sim.Up)
		f.setMode(i+1, spec.ModeActive)
	}
	f.apply()
	f.passDays(2)
	f.checkPlanEmpty()
	if f.runningTotal() != 1 {
		t.Errorf("afterwards guests run on %v\n%s", f.runningByHost(), f.dump())
	}
}

// TestTheWordIsHeardSoon: an operation on an unresponsive host is retried periodically. Fencing the host abandons it
// within seconds, at any step, so that the next plan can evacuate the guest.
func TestTheWordIsHeardSoon(t *testing.T) {
	for after := time.Duration(0); after < 100*time.Second; after += 9 * time.Second {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.applyOnFirst()
				f.world.SetIgnoresShutdown("kvm1", "", true)
				f.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
				f.approve()
				time.Sleep(10 * time.Second)
				f.world.SetCondition("kvm1", sim.Down)
				time.Sleep(5*time.Minute + after)
				f.setMode(1, spec.ModeFenced)
				f.approve()
				time.Sleep(10 * time.Second)
				f.apply()
				f.checkPlanEmpty()
				if on := f.runningByHost(); on["kvm2"] != 1 {
					t.Errorf("guests run on %v\n%s", on, f.dump())
				}
			})
		})
	}
}
