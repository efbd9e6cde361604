package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantTiers declares 40 guests, of which the first half depends on the second.
func (f *fleet) wantTiers() {
	f.wantInstances(40)
	var on []spec.Address
	for _, in := range f.spec.Instances[20:] {
		on = append(on, in.Address)
	}
	for i := range 20 {
		f.spec.Instances[i].DependsOn = on
	}
}

// checkTiersBooted checks that all guests run, and that no dependent's last boot began before the others' had ended.
func (f *fleet) checkTiersBooted(action state.Action) {
	f.t.Helper()
	barrier := f.lastOperation(state.Barrier)
	for _, op := range f.rec.State().Operations.All() {
		if slices.Contains(barrier.After, op.ID) && op.Ended.After(barrier.Ended) ||
			slices.Contains(op.After, barrier.ID) && (op.Action != action || op.Started.Before(barrier.Ended)) {
			f.t.Errorf("%s of %s is on the wrong side of the barrier", op.Action, op.Instance)
		}
	}
	if barrier.Phase != state.Done || len(barrier.After) != 20 || f.runningTotal() != 40 {
		f.t.Errorf("%d guests run, and the barrier is %+v\n%s", f.runningTotal(), barrier, f.dump())
	}
}

func TestABarrierHoldsThroughAFailureAndAChangeOfLeader(t *testing.T) {
	tier.Of(t, tier.All)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.wantTiers()
		f.startController()
		defer f.kill()
		mend := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		f.apply()
		if mend(); f.runningTotal() > 0 || f.lastOperation(state.Barrier).Phase != state.Cancelled {
			t.Fatalf("after the failure of the dependencies:\n%s", f.dump())
		}
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StartDomain", After: 5 * time.Second})
		f.approve()
		time.Sleep(3 * time.Second)
		f.kill()
		f.startController()
		f.apply()
		f.checkTiersBooted(state.Create)
		f.checkPlanEmpty()
	})
}

func TestASiteStartsThroughABarrier(t *testing.T) {
	tier.Of(t, tier.All)
	withSite(t, func(s *siteFleet) {
		s.wantTiers()
		s.apply()
		s.shutDown(inTime)
		s.start()
		s.checkTiersBooted(state.StartUp)
	})
}

func TestAChainOfHeldCreatesHoldsUpNoRepair(t *testing.T) {
	withWatchedFleet(t, 2, true, func(f *fleet) {
		f.wantInstances(25)
		f.spec.Instances[4].Host = f.spec.Hosts[0].Address
		for i := 5; i < 25; i++ {
			f.spec.Instances[i].DependsOn = []spec.Address{f.spec.Instances[i-1].Address}
		}
		defer f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "DefineDomain"})()
		f.tryToApply(time.Minute)
		time.Sleep(time.Hour)
		status, _ := f.c.DriftStatus()
		if waits := fmt.Sprint(status.Waits); f.rec.State().Instances.Len() > 4 || strings.Contains(waits, "separated") {
			t.Errorf("it waits for %s\n%s", waits, f.dump())
		}
	})
}

func TestServerCreatesNoGuestBeforeItsDependency(t *testing.T) {
	withWatchedFleet(t, 2, true, func(f *fleet) {
		f.wantInstances(6)
		db, web := &f.spec.Instances[4], &f.spec.Instances[5]
		db.Host, web.Host, web.DependsOn = f.spec.Hosts[0].Address, f.spec.Hosts[1].Address, []spec.Address{db.Address}
		mend := f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "DefineDomain"})
		f.tryToApply(time.Minute)
		time.Sleep(time.Hour)
		if status, _ := f.c.DriftStatus(); f.rec.State().Exists(web.Address) || len(status.Gaps) == 0 {
			t.Fatalf("it waits for %q\n%s", status.Waits, f.dump())
		}
		mend()
		f.timeUntil(3*time.Hour, "both guests", func() bool { return f.rec.State().Instances.Len() == 6 })
	})
}
