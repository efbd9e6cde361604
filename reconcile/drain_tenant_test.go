package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// newFleetWithPinnedTenant returns a fleet whose spec is a tenant's, with a guest that is pinned to kvm1 and has a long
// timeout. The spec that it returns is the host stack's, with kvm1 draining.
func newFleetWithPinnedTenant(t *testing.T) (*fleet, spec.Spec) {
	f := newFleet(t, 2, false)
	f.startController()
	f.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: spec.Unlimited}}}
	f.apply()
	f.setMode(1, spec.ModeDrain)
	drained := f.copySpec()
	f.spec = spec.Spec{Fleet: "default", Stack: "shop", Tenant: true}
	f.wantInstances(1)
	in := &f.spec.Instances[0]
	in.Address, in.Host, in.ShutdownTimeout = "shop/instance.vm", "host.kvm1", 1000*time.Hour
	f.apply()
	return f, drained
}

func TestDrainEndsATenantsLongShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, drained := newFleetWithPinnedTenant(t)
		defer f.kill()
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.spec.Instances[0].State = spec.Stopped
		f.approve()
		f.spec, f.spec.Quotas = drained, nil
		f.apply()
		if time.Sleep(11 * time.Minute); f.runningTotal() != 1 {
			t.Fatal("the default quota has cut the power")
		}
		f.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: 600}}}
		f.apply()
		time.Sleep(time.Minute)
		if f.apply(); len(f.rec.State().Residents("host.kvm1")) > 0 {
			t.Errorf("the guest stays\n%s", f.dump())
		}
	})
}

func TestDrainMovesATenantsGuestInAnyState(t *testing.T) {
	for power, running := range map[spec.Power]int{spec.Suspended: 0, spec.Rescued: 1} {
		synctest.Test(t, func(t *testing.T) {
			f, drained := newFleetWithPinnedTenant(t)
			defer f.kill()
			f.spec.Instances[0].State = power
			f.apply()
			f.spec = drained
			if f.apply(); len(f.rec.State().Residents("host.kvm1")) > 0 || f.runningTotal() != running {
				t.Errorf("a guest that was %s\n%s", power, f.dump())
			}
			f.checkInvariants()
		})
	}
}
