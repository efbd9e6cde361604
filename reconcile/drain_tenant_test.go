package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// newLabWithPinnedTenant returns a lab whose spec is a tenant's, with a guest that is pinned to kvm1 and has a long
// timeout. The spec that it returns is the host stack's, with kvm1 draining.
func newLabWithPinnedTenant(t *testing.T) (*lab, spec.Spec) {
	l := newLab(t, 2, false)
	l.startController()
	l.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: spec.Unlimited}}}
	l.apply()
	l.setMode(1, spec.ModeDrain)
	drained := l.copySpec()
	l.spec = spec.Spec{Fleet: "default", Stack: "shop", Tenant: true}
	l.wantInstances(1)
	in := &l.spec.Instances[0]
	in.Address, in.Host, in.ShutdownTimeout = "shop/instance.vm", "host.kvm1", 1000*time.Hour
	l.apply()
	return l, drained
}

func TestDrainEndsATenantsLongShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, drained := newLabWithPinnedTenant(t)
		defer l.kill()
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.spec.Instances[0].State = spec.Stopped
		l.approve()
		l.spec, l.spec.Quotas = drained, nil
		l.apply()
		if time.Sleep(11 * time.Minute); l.runningTotal() != 1 {
			t.Fatal("the default quota has cut the power")
		}
		l.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: 600}}}
		l.apply()
		time.Sleep(time.Minute)
		if l.apply(); len(l.rec.State().Residents("host.kvm1")) > 0 {
			t.Errorf("the guest stays\n%s", l.dump())
		}
	})
}

func TestDrainMovesATenantsGuestInAnyState(t *testing.T) {
	for power, running := range map[spec.Power]int{spec.Suspended: 0, spec.Rescued: 1} {
		synctest.Test(t, func(t *testing.T) {
			l, drained := newLabWithPinnedTenant(t)
			defer l.kill()
			l.spec.Instances[0].State = power
			l.apply()
			l.spec = drained
			if l.apply(); len(l.rec.State().Residents("host.kvm1")) > 0 || l.runningTotal() != running {
				t.Errorf("a guest that was %s\n%s", power, l.dump())
			}
			l.checkInvariants()
		})
	}
}
