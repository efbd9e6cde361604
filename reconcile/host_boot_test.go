package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantReboots waits, and checks how many reboots of hosts the history has, and how many of them are to be told.
func (l *lab) wantReboots(all, told int) {
	l.t.Helper()
	time.Sleep(5 * time.Minute)
	for e := range l.rec.State().EventsAfter(0) {
		if e.Outcome == state.OutcomeRebooted {
			all, told = all-1, told-1
		} else if e.Message == "it has rebooted" {
			all--
		}
	}
	if all != 0 || told != 0 {
		l.t.Errorf("the history lacks %d reboots, and %d that are to be told", all, told)
	}
}

func TestOnlyUnplannedRebootsAreTold(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.spec.Hosts[2].Mode = spec.ModeDrain
		l.apply()
		stop := l.startDriftController(driftcontrol.Options{})
		l.world.SetCondition("kvm1", sim.Cut)
		l.wantReboots(0, 0)
		l.world.SetCondition("kvm1", sim.Up)
		l.wantReboots(0, 0)
		l.rebootHost("kvm3")
		l.wantReboots(1, 0)
		l.rebootHost("kvm1")
		l.wantReboots(2, 1)
		stop()
		l.rebootHost("kvm2") // The controller may run on it.
		defer l.startDriftController(driftcontrol.Options{})()
		l.wantReboots(3, 2)
	})
}
