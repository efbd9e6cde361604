package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestAnUnansweredAttachKeepsItsVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "AttachDisk", After: 3 * time.Minute})
		l.volumes(1024, 0)
		l.approve()
		time.Sleep(10 * time.Minute)
		l.checkConverged()
		l.checkVolumes()
	})
}
