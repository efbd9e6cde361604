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

// killHost powers off a host and marks it fenced in the spec.
func (l *lab) killHost(host int) {
	l.world.SetCondition(l.spec.Hosts[host-1].Name, sim.Down)
	l.setMode(host, spec.ModeFenced)
}

// killHostAt takes kvm1's power away when an operation there comes to a step.
func (l *lab) killHostAt(action state.Action, at string) {
	var once sync.Once
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		there := op.To == "host.kvm1" || op.From == "host.kvm1"
		if there && op.Action == action && step == at && when == operation.Before {
			once.Do(func() { l.world.SetCondition("kvm1", sim.Down) })
		}
	}
}

// fenceFirstHost marks kvm1 fenced some time after it died, and applies the spec.
func (l *lab) fenceFirstHost() {
	time.Sleep(10 * time.Minute)
	l.setMode(1, spec.ModeFenced)
	l.approve()
	time.Sleep(10 * time.Minute)
	l.apply()
}

// fenced reports whether a host is marked fenced.
func (l *lab) fenced(name string) bool {
	for _, h := range l.spec.Hosts {
		if h.Name == name {
			return h.Mode == spec.ModeFenced
		}
	}
	return false
}

// TestAFencedHostComesBack: the host starts nothing, and its stale domains are removed before it gets new ones.
func TestAFencedHostComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		l.killHost(1)
		l.apply()
		l.checkConverged()
		if on := l.runningByHost(); on["kvm2"] != 4 {
			t.Errorf("guests run on %v", on)
		}
		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.wantInstances(5)
		ids := l.approve()
		for _, d := range l.world.Truth().Domains {
			if d.Host == "kvm1" && d.Stamp.Address != "instance.vm[4]" {
				t.Errorf("%s is still defined on kvm1 (%s) when something is placed there", d.Stamp.Address, d.Power)
			}
		}
		if err := l.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		l.checkConverged()
		if on := l.runningByHost(); on["kvm1"] != 1 || l.runningTotal() != 5 {
			t.Errorf("guests run on %v", on)
		}
	})
}

// The locks of a dead host last as long as its lease on an NFS server. A host that is cut off stands in for that.
func TestEvacuationOutwaitsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		l.world.SetCondition("kvm1", sim.Cut)
		l.setMode(1, spec.ModeFenced)
		ids := l.approve()
		time.Sleep(110 * time.Second)
		l.world.SetCondition("kvm1", sim.Down)
		if err := l.c.AwaitOperations(t.Context(), ids); err != nil || l.runningByHost()["kvm2"] != 2 {
			t.Errorf("%v\n%s", err, l.dump())
		}
	})
}

// TestTheWordIsWrong: the fenced host is only disconnected and its guests still run. Disk locks prevent duplicate
// guests, nothing is forced, and everything is unchanged when the host returns.
func TestTheWordIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		l.world.SetCondition("kvm1", sim.Cut)
		l.setMode(1, spec.ModeFenced)
		_ = l.c.AwaitOperations(t.Context(), l.approve())
		said := 0
		for _, op := range l.rec.State().Operations.All() {
			if op.Kind == state.Evacuate && op.Phase == state.Failed &&
				strings.Contains(op.Error, "kvm1 may not be off") && len(op.Tried) == 0 {
				said++
			}
		}
		if on := l.runningByHost(); said != 1 || on["kvm1"] != 1 || on["kvm2"] != 1 {
			t.Errorf("said %d times, guests run on %v\n%s", said, on, l.dump())
		}
		l.world.SetCondition("kvm1", sim.Up)
		p := l.plan()
		if len(p.Operations) > 0 || len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeFencedRuns {
			t.Errorf("when it answers: %+v %+v", p.Operations, p.Errors)
		}
		l.setMode(1, spec.ModeActive)
		if p := l.plan(); len(p.Operations) > 0 || len(p.Errors) > 0 {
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
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.expendable()
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Err: fmt.Errorf("%w: %w",
			hypervisor.ErrUnreachable, cause)})
		l.setMode(1, spec.ModeFenced)
		l.approve()
		time.Sleep(time.Hour)
		if on := l.runningByHost(); on["kvm1"] != 1 || on["kvm2"] != 1 {
			t.Errorf("guests run on %v\n%s", on, l.dump())
		}
	})
}

// expendable allows all instances to be recreated if their disks are lost with a host.
func (l *lab) expendable() {
	for i := range l.spec.Instances {
		l.spec.Instances[i].OnHostLoss = spec.LossRebuild
	}
}

// TestWorkOnADeadHostIsGivenUp: a host dies during an operation. Once it is fenced, the operation is abandoned and the
// guest is evacuated.
func TestWorkOnADeadHostIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
		ids := l.approve()
		time.Sleep(10 * time.Second)
		l.killHost(1)
		l.approve()
		_ = l.c.AwaitOperations(t.Context(), ids)
		l.apply()
		l.checkPlanEmpty()
		if on := l.runningByHost(); on["kvm2"] != 2 {
			t.Errorf("guests run on %v\n%s", on, l.dump())
		}
	})
}

// TestDisksLostWithTheirHost: the lost disks go to the trash when their instance is recreated. They are deleted when
// the host returns, although an instance with the same UUID exists.
func TestDisksLostWithTheirHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.expendable()
		l.apply()
		l.killHost(1)
		l.apply()
		l.checkConverged()
		if on, trash := l.runningByHost(), l.rec.State().Trash.Len(); on["kvm2"] != 2 || trash != 2 {
			t.Errorf("guests run on %v, %d in the trash\n%s", on, trash, l.dump())
		}
		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.apply()
		l.passDays(2)
		l.checkPlanEmpty()
		if trash := l.rec.State().Trash.Len(); trash != 0 || l.runningTotal() != 2 {
			t.Errorf("%d in the trash, %d guests", trash, l.runningTotal())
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
	l := newLab(t, 3, true)
	l.startController()
	defer l.kill()
	l.wantInstances(6)
	l.apply()
	if stuck {
		l.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Times: 1})
	}
	l.setMode(1, spec.ModeDrain)
	l.approve()
	time.Sleep(after)
	l.world.SetCondition("kvm1", sim.Down)
	l.fenceFirstHost()
	l.checkPlanEmpty()
	if on := l.runningByHost(); on["kvm1"] != 0 || l.runningTotal() != 6 {
		t.Errorf("guests run on %v\n%s", on, l.dump())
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
	l := newLab(t, 2, shared)
	l.killHostAt(state.Create, at)
	l.startController()
	defer l.kill()
	l.wantInstances(2)
	l.approve()
	l.fenceFirstHost()
	l.checkPlanEmpty()
	if on := l.runningByHost(); on["kvm2"] != 2 {
		t.Errorf("guests run on %v\n%s", on, l.dump())
	}
	l.world.SetCondition("kvm1", sim.Up)
	l.setMode(1, spec.ModeActive)
	l.apply()
	l.passDays(2)
	l.checkPlanEmpty()
	if trash := l.rec.State().Trash.Len(); trash != 0 || l.runningTotal() != 2 {
		t.Errorf("%d in the trash, %d guests\n%s", trash, l.runningTotal(), l.dump())
	}
}

// TestDestinationDies: the destination of a migration or evacuation dies. Once it is fenced, the guest stays on its
// source or is evacuated again. The destination starts nothing when it returns.
func TestDestinationDies(t *testing.T) {
	for name, c := range map[string]struct {
		shared bool
		steps  []string
		move   func(*lab)
	}{
		"evacuate": {true, []string{"disks", "define", "start", "verify"}, func(l *lab) { l.killHost(1) }},
		"live":     {true, []string{"look", "migrate", "moved"}, func(l *lab) { l.setMode(1, spec.ModeDrain) }},
		"cold": {true, []string{"shutdown", "define", "moved", "start"},
			func(l *lab) {
				l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
			}},
		"live, local": {false, []string{"prepare", "migrate"}, func(l *lab) { l.setMode(1, spec.ModeDrain) }},
		"cold, local": {false, []string{"copy", "define"},
			func(l *lab) {
				l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
			}},
		"rebuild": {false, []string{"disks", "define", "start"}, func(l *lab) { l.expendable(); l.killHost(1) }},
	} {
		for _, at := range c.steps {
			t.Run(name+"/"+at, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { destinationDies(t, c.shared, c.move, at) })
			})
		}
	}
}

func destinationDies(t *testing.T, shared bool, move func(*lab), at string) {
	l := newLab(t, 3, shared)
	l.startController()
	l.wantInstances(1)
	l.applyOnFirst()
	l.kill()
	var once sync.Once
	died := make(chan string, 1)
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == state.Migrate && step == at && when == operation.Before {
			once.Do(func() { name := l.hostName(op.To); l.world.SetCondition(name, sim.Down); died <- name })
		}
	}
	l.startController()
	defer l.kill()
	move(l)
	l.approve()
	time.Sleep(30 * time.Minute)
	var dead string
	select {
	case dead = <-died:
	default:
		t.Fatalf("no host died\n%s", l.dump())
	}
	l.setMode(int(dead[len(dead)-1]-'0'), spec.ModeFenced)
	l.approve()
	time.Sleep(30 * time.Minute)
	l.apply()
	l.checkPlanEmpty()
	if on := l.runningByHost(); on[dead] != 0 || l.runningTotal() != 1 {
		t.Errorf("%s is dead, guests run on %v\n%s", dead, on, l.dump())
	}
	for i := range l.spec.Hosts {
		l.world.SetCondition(l.spec.Hosts[i].Name, sim.Up)
		l.setMode(i+1, spec.ModeActive)
	}
	l.apply()
	l.passDays(2)
	l.checkPlanEmpty()
	if l.runningTotal() != 1 {
		t.Errorf("afterwards guests run on %v\n%s", l.runningByHost(), l.dump())
	}
}

// TestTheWordIsHeardSoon: an operation on an unresponsive host is retried periodically. Fencing the host abandons it
// within seconds, at any step, so that the next plan can evacuate the guest.
func TestTheWordIsHeardSoon(t *testing.T) {
	for after := time.Duration(0); after < 100*time.Second; after += 9 * time.Second {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.applyOnFirst()
				l.world.SetIgnoresShutdown("kvm1", "", true)
				l.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
				l.approve()
				time.Sleep(10 * time.Second)
				l.world.SetCondition("kvm1", sim.Down)
				time.Sleep(5*time.Minute + after)
				l.setMode(1, spec.ModeFenced)
				l.approve()
				time.Sleep(10 * time.Second)
				l.apply()
				l.checkPlanEmpty()
				if on := l.runningByHost(); on["kvm2"] != 1 {
					t.Errorf("guests run on %v\n%s", on, l.dump())
				}
			})
		})
	}
}
