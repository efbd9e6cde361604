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
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.wantInstances(2)
			l.apply()
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "FindRoute", Err: fault})
			l.setMode(1, spec.ModeDrain)
			if err := l.c.AwaitOperations(t.Context(), l.approve()); err != nil || l.runningByHost()["kvm1"] != left {
				t.Errorf("after %v: %v\n%s", fault, err, l.dump())
			}
			l.checkInvariants()
		})
	}
}

// TestPauseReplacesRefusedPostCopy, even for a controller that didn't start the migration.
func TestPauseReplacesRefusedPostCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.spec.Migration.Timeout, l.spec.Migration.OnTimeout = time.Minute, spec.PostCopy
		l.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		l.spec.Hosts[1].Capabilities = map[string]string{"post_copy": "false"}
		l.startController()
		l.wantInstances(2)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate"})
		l.setMode(1, spec.ModeDrain)
		ids, began := l.approve(), time.Now()
		time.Sleep(30 * time.Second)
		l.kill()
		l.startController()
		defer l.kill()
		err := l.c.AwaitOperations(t.Context(), ids)
		if err != nil || l.runningByHost()["kvm1"] != 0 || time.Since(began) > 3*time.Minute {
			t.Errorf("%v after %s\n%s", err, time.Since(began), l.dump())
		}
		l.checkInvariants()
	})
}

// TestRecentMigrationSparesTheProbe, even in another process, unless it went to an address of its own.
func TestRecentMigrationSparesTheProbe(t *testing.T) {
	for address, left := range map[string]int{"": 0, "kvm2.example.org": 1} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.spec.Hosts[1].InboundAddress = address
			l.startController()
			l.wantInstances(1)
			l.apply()
			for host := 1; host <= 2; host++ {
				l.setMode(host, spec.ModeDrain)
				l.apply()
				l.setMode(host, spec.ModeActive)
			}
			l.kill()
			l.startController()
			defer l.kill()
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "FindRoute", Err: &hypervisor.RouteError{}})
			l.spec.Hosts[1].InboundAddress = ""
			l.setMode(1, spec.ModeDrain)
			if err := l.c.AwaitOperations(t.Context(), l.approve()); err != nil || l.runningByHost()["kvm1"] != left {
				t.Errorf("address %q: %v\n%s", address, err, l.dump())
			}
		})
	}
}

func TestDrainSharesOneProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "FindRoute", After: 5 * time.Second})
		l.setMode(1, spec.ModeDrain)
		l.apply()
		if probes := l.world.TriggeredFaults()[sim.Delay]; probes != 1 {
			t.Errorf("got %d probes, want 1\n%s", probes, l.dump())
		}
	})
}

// TestAbortDuringAResumedProbe: a resumed run probes inside the step that sends the guest.
func TestAbortDuringAResumedProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		l.wantInstances(2)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "FindRoute", After: 20 * time.Second})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate"})
		l.setMode(1, spec.ModeDrain)
		ids := l.approve()
		time.Sleep(5 * time.Second)
		l.kill()
		l.startController()
		defer l.kill()
		time.Sleep(5 * time.Second)
		l.c.Abort()
		err := l.c.AwaitOperations(t.Context(), ids)
		if calls := l.world.TriggeredFaults(); err != nil || calls[sim.Delay] != 2 || calls[sim.Fail] != 0 {
			t.Errorf("got %d probes and %d migrations, want 2 and 0: %v", calls[sim.Delay], calls[sim.Fail], err)
		}
		l.checkInvariants()
	})
}
