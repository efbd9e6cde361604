package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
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

func TestVolumeThatIsAttachedLateIsKeptUntilItIsDetachedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "AttachDisk", After: 3 * time.Minute, Times: 1})
		l.volumes(1024, 0)
		l.apply()
		l.spec.Instances[0].Attach = nil
		l.apply()
		time.Sleep(5 * time.Minute)

		volume, _ := l.rec.State().Volumes.Get(string(l.spec.Volumes[0].Address))
		l.volumes(1024)
		l.apply()
		d := l.world.Truth().Domains[0]
		want := fmt.Sprintf("`virsh detach-disk %s %s --current`", d.Name, volume.Path)
		if op := l.lastOperation(state.DeleteVolume); op.Phase != state.Failed || !strings.Contains(op.Error, want) {
			t.Fatalf("the deletion is %s: %s", op.Phase, op.Error)
		}
		l.must(l.world.OpenDirect(d.Host).DetachDisk(t.Context(), d.UUID, volume.Path))
		l.apply()
		l.checkPlanEmpty()
		l.checkVolumes()
	})
}
