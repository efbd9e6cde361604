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
	{"shelve", false, func(f *fleet) { f.wantInstances(2); f.grow() }, func(f *fleet) { f.setPower(spec.Shelved) }, 0},
	{"shelve what is off", true, stoppedGuests, func(f *fleet) { f.setPower(spec.Shelved) }, 0},
	{"shelve what is suspended", true, func(f *fleet) { f.wantInstances(1); f.apply(); f.setPower(spec.Suspended) },
		func(f *fleet) { f.setPower(spec.Shelved) }, 0},
	{"unshelve", false, shelvedGuests, func(f *fleet) { f.setPower(spec.Running) }, 2},
	{"unshelve with a volume", true, func(f *fleet) {
		f.wantInstances(2)
		f.volumes(1024, 0, 1)
		f.apply()
		f.setPower(spec.Shelved)
	},
		func(f *fleet) { f.setPower(spec.Running) }, 2},
	{"unshelve elsewhere", false, shelvedGuests, func(f *fleet) {
		f.setMode(1, spec.ModeCordon)
		f.setPower(spec.Running)
	}, 2},
}

// shelvedGuests sets up two shelved instances.
func shelvedGuests(f *fleet) {
	f.wantInstances(2)
	f.grow() // they have more than one disk
	f.apply()
	f.setPower(spec.Shelved)
}

// TestKillWhileShelving kills the controller before and after each step, as TestKillAtEachStep does: no data is lost,
// and nothing is left behind.
func TestKillWhileShelving(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range shelving {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*fleet).checkConverged)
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
	f := newFleet(t, 2, shared)
	var once sync.Once
	went := make(chan string, 1)
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Kind == state.Unshelve && step == at && when == operation.Before {
			once.Do(func() { name := f.hostName(op.To); f.world.SetCondition(name, lost); went <- name })
		}
	}
	f.startController()
	defer f.kill()
	f.wantInstances(1)
	f.apply()
	f.setPower(spec.Shelved)
	f.apply()
	if f.setPower(spec.Running); !shared {
		f.setMode(1, spec.ModeCordon) // this host has the images, so another must copy them
	}
	f.approve()
	time.Sleep(20 * time.Minute)
	name := <-went
	host := int(name[len(name)-1] - '0')
	if lost == sim.Down {
		f.setMode(host, spec.ModeFenced)
		f.approve()
		time.Sleep(time.Minute)
		f.apply()
		if f.checkNoViolations(); shared && f.runningTotal() != 1 {
			t.Errorf("%s is dead, guests run on %v\n%s", name, f.runningByHost(), f.dump())
		}
	}
	f.world.SetCondition(name, sim.Up)
	f.setMode(host, spec.ModeActive)
	time.Sleep(time.Minute)
	if err := f.c.Housekeeping(t.Context()); err != nil { // which removes the definition that a dead host kept
		t.Fatal(err)
	}
	f.apply()
	f.checkNoViolations()
	f.checkPlanEmpty()
	if f.runningTotal() != 1 {
		t.Errorf("in the end guests run on %v\n%s", f.runningByHost(), f.dump())
	}
}

// TestRemovedWhileItComesBack: a shelved instance is removed from the spec while its unshelving waits for a host. It is
// terminated once the host returns.
func TestRemovedWhileItComesBack(t *testing.T) {
	for _, at := range []string{"start", "verify"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, true)
			var once sync.Once
			f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if op.Kind == state.Unshelve && step == at && when == operation.Before {
					once.Do(func() { f.world.SetCondition("kvm1", sim.Cut) })
				}
			}
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			f.setPower(spec.Shelved)
			f.apply()
			f.setPower(spec.Running)
			f.approve()
			time.Sleep(20 * time.Minute)
			f.wantInstances(0)
			f.approve()
			f.world.SetCondition("kvm1", sim.Up)
			time.Sleep(time.Hour)
			f.apply()
			if st := f.rec.State(); f.runningTotal() != 0 || st.OpenOperations() != 0 {
				t.Errorf("%s: %v run, %d operations are open\n%s", at, f.runningByHost(), st.OpenOperations(), f.dump())
			}
			f.checkPlanEmpty()
		})
	}
}
