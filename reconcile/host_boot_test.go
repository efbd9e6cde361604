package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestOnlyUnplannedRebootsAreTold(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.spec.Hosts[2].Mode = spec.ModeDrain
		f.apply()
		stop := f.startDriftController(driftcontrol.Options{})
		f.world.SetCondition("kvm1", sim.Cut)
		f.wantReboots(0, 0)
		f.world.SetCondition("kvm1", sim.Up)
		f.wantReboots(0, 0)
		f.rebootHost("kvm3")
		f.wantReboots(1, 0)
		f.rebootHost("kvm1")
		f.wantReboots(2, 1)
		stop()
		f.rebootHost("kvm2") // The controller may run on it.
		defer f.startDriftController(driftcontrol.Options{})()
		f.wantReboots(3, 2)
	})
}
