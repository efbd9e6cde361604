package reconcile_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// shelving lists the scenarios that shelve and unshelve instances.
var shelving = []scenario{
	{"shelve", false, func(l *lab) { l.wantInstances(2); l.grow() }, func(l *lab) { l.setPower(spec.Shelved) }, 0},
	{"shelve what is off", true, stoppedGuests, func(l *lab) { l.setPower(spec.Shelved) }, 0},
	{"shelve what is suspended", true, func(l *lab) { l.wantInstances(1); l.apply(); l.setPower(spec.Suspended) },
		func(l *lab) { l.setPower(spec.Shelved) }, 0},
	{"unshelve", false, shelvedGuests, func(l *lab) { l.setPower(spec.Running) }, 2},
	{"unshelve with a volume", true, func(l *lab) {
		l.wantInstances(2)
		l.volumes(1024, 0, 1)
		l.apply()
		l.setPower(spec.Shelved)
	},
		func(l *lab) { l.setPower(spec.Running) }, 2},
	{"unshelve elsewhere", false, shelvedGuests, func(l *lab) {
		l.setMode(1, spec.ModeCordon)
		l.setPower(spec.Running)
	}, 2},
}

// shelvedGuests sets up two shelved instances.
func shelvedGuests(l *lab) {
	l.wantInstances(2)
	l.grow() // they have more than one disk
	l.apply()
	l.setPower(spec.Shelved)
}

// TestKillWhileShelving kills the controller before and after each step, as TestKillAtEachStep does: no data is lost,
// and nothing is left behind.
func TestKillWhileShelving(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range shelving {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*lab).checkConverged)
		})
	}
}

// TestHostLostWhileUnshelving: the host goes silent when the guest may already be running there, on its images or
// copies of them. Its new data is never discarded for an older image. It continues on that host if the host returns, or
// from the same disk if the host is dead.
func TestHostLostWhileUnshelving(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for _, lost := range []sim.Condition{sim.Cut, sim.Down} {
			for _, at := range []string{"start", "verify"} {
				t.Run(fmt.Sprintf("%v at %s, shared=%t", lost, at, shared), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { loseWhileUnshelving(t, shared, lost, at) })
				})
			}
		}
	}
}

func loseWhileUnshelving(t *testing.T, shared bool, lost sim.Condition, at string) {
	l := newLab(t, 2, shared)
	var once sync.Once
	went := make(chan string, 1)
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Kind == state.Unshelve && step == at && when == operation.Before {
			once.Do(func() { name := l.hostName(op.To); l.world.SetCondition(name, lost); went <- name })
		}
	}
	l.startController()
	defer l.kill()
	l.wantInstances(1)
	l.apply()
	l.setPower(spec.Shelved)
	l.apply()
	if l.setPower(spec.Running); !shared {
		l.setMode(1, spec.ModeCordon) // this host has the images, so another must copy them
	}
	l.approve()
	time.Sleep(20 * time.Minute)
	name := <-went
	host := int(name[len(name)-1] - '0')
	if lost == sim.Down {
		l.setMode(host, spec.ModeFenced)
		l.approve()
		time.Sleep(time.Minute)
		l.apply()
		if l.checkNoViolations(); shared && l.runningTotal() != 1 {
			t.Errorf("%s is dead, guests run on %v\n%s", name, l.runningByHost(), l.dump())
		}
	}
	l.world.SetCondition(name, sim.Up)
	l.setMode(host, spec.ModeActive)
	time.Sleep(time.Minute)
	if err := l.c.Housekeeping(t.Context()); err != nil { // which removes the definition that a dead host kept
		t.Fatal(err)
	}
	l.apply()
	l.checkNoViolations()
	l.checkPlanEmpty()
	if l.runningTotal() != 1 {
		t.Errorf("in the end guests run on %v\n%s", l.runningByHost(), l.dump())
	}
}

// TestRemovedWhileItComesBack: a shelved instance is removed from the spec while its unshelving waits for a host. It is
// terminated once the host returns.
func TestRemovedWhileItComesBack(t *testing.T) {
	for _, at := range []string{"start", "verify"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, true)
			var once sync.Once
			l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if op.Kind == state.Unshelve && step == at && when == operation.Before {
					once.Do(func() { l.world.SetCondition("kvm1", sim.Cut) })
				}
			}
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			l.setPower(spec.Shelved)
			l.apply()
			l.setPower(spec.Running)
			l.approve()
			time.Sleep(20 * time.Minute)
			l.wantInstances(0)
			l.approve()
			l.world.SetCondition("kvm1", sim.Up)
			time.Sleep(time.Hour)
			l.apply()
			if st := l.rec.State(); l.runningTotal() != 0 || st.OpenOperations() != 0 {
				t.Errorf("%s: %v run, %d operations are open\n%s", at, l.runningByHost(), st.OpenOperations(), l.dump())
			}
			l.checkPlanEmpty()
		})
	}
}
