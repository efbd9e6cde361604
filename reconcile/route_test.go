package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestOnlyAProvenFaultStopsAMigration: hosts that can't run the probe may still move guests.
func TestOnlyAProvenFaultStopsAMigration(t *testing.T) {
	for fault, left := range map[error]int{hypervisor.ErrRefused: 0, &hypervisor.RouteError{Via: "kvm2"}: 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(2)
			f.apply()
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "FindRoute", Err: fault})
			f.setMode(1, spec.ModeDrain)
			if err := f.c.AwaitOperations(t.Context(), f.approve()); err != nil || f.runningByHost()["kvm1"] != left {
				t.Errorf("after %v: %v\n%s", fault, err, f.dump())
			}
			f.checkInvariants()
		})
	}
}

// TestPauseReplacesRefusedPostCopy, even for a controller that didn't start the migration.
func TestPauseReplacesRefusedPostCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.spec.Migration.Timeout, f.spec.Migration.OnTimeout = time.Minute, spec.PostCopy
		f.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		f.spec.Hosts[1].Capabilities = map[string]string{"post_copy": "false"}
		f.startController()
		f.wantInstances(2)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate"})
		f.setMode(1, spec.ModeDrain)
		ids, began := f.approve(), time.Now()
		time.Sleep(30 * time.Second)
		f.kill()
		f.startController()
		defer f.kill()
		err := f.c.AwaitOperations(t.Context(), ids)
		if err != nil || f.runningByHost()["kvm1"] != 0 || time.Since(began) > 3*time.Minute {
			t.Errorf("%v after %s\n%s", err, time.Since(began), f.dump())
		}
		f.checkInvariants()
	})
}

// TestRecentMigrationSparesTheProbe, even in another process, unless it went to an address of its own.
func TestRecentMigrationSparesTheProbe(t *testing.T) {
	for address, left := range map[string]int{"": 0, "kvm2.example.org": 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.spec.Hosts[1].InboundAddress = address
			f.startController()
			f.wantInstances(1)
			f.apply()
			for host := 1; host <= 2; host++ {
				f.setMode(host, spec.ModeDrain)
				f.apply()
				f.setMode(host, spec.ModeActive)
			}
			f.kill()
			f.startController()
			defer f.kill()
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "FindRoute", Err: &hypervisor.RouteError{}})
			f.spec.Hosts[1].InboundAddress = ""
			f.setMode(1, spec.ModeDrain)
			if err := f.c.AwaitOperations(t.Context(), f.approve()); err != nil || f.runningByHost()["kvm1"] != left {
				t.Errorf("address %q: %v\n%s", address, err, f.dump())
			}
		})
	}
}

func TestDrainSharesOneProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "FindRoute", After: 5 * time.Second})
		f.setMode(1, spec.ModeDrain)
		f.apply()
		if probes := f.world.TriggeredFaults()[sim.Delay]; probes != 1 {
			t.Errorf("got %d probes, want 1\n%s", probes, f.dump())
		}
	})
}

// TestAbortDuringAResumedProbe: a resumed run probes inside the step that sends the guest.
func TestAbortDuringAResumedProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		f.wantInstances(2)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "FindRoute", After: 20 * time.Second})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate"})
		f.setMode(1, spec.ModeDrain)
		ids := f.approve()
		time.Sleep(5 * time.Second)
		f.kill()
		f.startController()
		defer f.kill()
		time.Sleep(5 * time.Second)
		f.c.Abort()
		err := f.c.AwaitOperations(t.Context(), ids)
		if calls := f.world.TriggeredFaults(); err != nil || calls[sim.Delay] != 2 || calls[sim.Fail] != 0 {
			t.Errorf("got %d probes and %d migrations, want 2 and 0: %v", calls[sim.Delay], calls[sim.Fail], err)
		}
		f.checkInvariants()
	})
}
