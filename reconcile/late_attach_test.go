package reconcile_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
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
	changes := map[state.Action]func(*lab){
		state.DeleteVolume:  func(l *lab) { l.volumes(3) },
		state.MoveDisks:     func(l *lab) { l.spec.Volumes[0].Pool = "pool.other" },
		state.RestoreVolume: func(l *lab) { l.asks = []plan.Ask{restoreData} },
	}
	thens := map[state.Action]string{state.RestoreVolume: "repeat this restore"}
	for action, change := range changes {
		for _, kinds := range [][]string{{"own", "lvm"}, {"nfs", "rbd"}, {"rbd", "nfs"}, {"san", "nfs"}} {
			t.Run(fmt.Sprint(action, " in ", kinds[0]), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newPoolLab(t, "none", kinds).lab
					l.startController()
					defer l.kill()
					file := l.attachLate()
					change(l)
					l.apply()
					d := l.world.Truth().Domains[0]
					want := fmt.Sprintf("`virsh detach-disk %s %s --live` on kvm3, and %s", d.Name,
						strings.TrimPrefix(file, "rbd:"), cmp.Or(thens[action], "apply again"))
					if op := l.lastOperation(action); op.Phase != state.Failed || !strings.Contains(op.Error, want) {
						t.Fatalf("the operation is %s: %s", op.Phase, op.Error)
					}
					l.must(l.world.OpenDirect(d.Host).DetachDisk(t.Context(), d.UUID, file))
					change(l)
					l.apply()
					if op := l.lastOperation(action); op.Phase != state.Done {
						t.Errorf("after the detachment, the operation is %s: %s", op.Phase, op.Error)
					}
					l.checkPlanEmpty()
					l.checkVolumes()
				})
			})
		}
	}
}

// attachLate returns the file of a detached volume that the only guest has got back. It runs on the last host, which is
// not the one through which shared pools are reached.
func (l *lab) attachLate() string {
	l.spec.Instances[0].Host = "host.kvm3"
	l.volumes(3)
	l.apply()
	l.world.Inject(sim.Fault{Kind: sim.Late, Method: "AttachDisk", After: 3 * time.Minute, Times: 1})
	l.volumes(3, 0)
	l.apply()
	l.spec.Instances[0].Attach = nil
	l.apply()
	l.do(takeData)
	time.Sleep(5 * time.Minute)
	volume, _ := l.rec.State().Volumes.Get(string(l.spec.Volumes[0].Address))
	return volume.Path
}

func TestVolumeInTheDefinitionOfAForeignGuestIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "none", []string{"nfs"})
		l.spec.Instances[0].Attach = nil
		l.startController()
		defer l.kill()
		l.apply()
		volume, _ := l.rec.State().Volumes.Get(string(l.spec.Volumes[0].Address))
		_, err := l.world.DefineForeign("kvm3", "by hand", volume.Path)
		l.must(err)
		l.volumes(3)
		l.apply()
		want := "`virsh detach-disk 'by hand' " + volume.Path + " --config`"
		if op := l.lastOperation(state.DeleteVolume); op.Phase != state.Failed || !strings.Contains(op.Error, want) {
			t.Errorf("the deletion is %s: %s", op.Phase, op.Error)
		}
	})
}
