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
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "AttachDisk", After: 3 * time.Minute})
		f.volumes(1024, 0)
		f.approve()
		time.Sleep(10 * time.Minute)
		f.checkConverged()
		f.checkVolumes()
	})
}

func TestVolumeThatIsAttachedLateIsKeptUntilItIsDetachedByHand(t *testing.T) {
	changes := map[state.Action]func(*fleet){
		state.DeleteVolume:  func(f *fleet) { f.volumes(3) },
		state.MoveDisks:     func(f *fleet) { f.spec.Volumes[0].Pool = "pool.other" },
		state.RestoreVolume: func(f *fleet) { f.asks = []plan.Ask{restoreData} },
	}
	thens := map[state.Action]string{state.RestoreVolume: "repeat this restore"}
	for action, change := range changes {
		for _, kinds := range [][]string{{"own", "lvm"}, {"nfs", "rbd"}, {"rbd", "nfs"}, {"san", "nfs"}} {
			t.Run(fmt.Sprint(action, " in ", kinds[0]), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newPoolFleet(t, "none", kinds).fleet
					f.startController()
					defer f.kill()
					file := f.attachLate()
					change(f)
					f.apply()
					d := f.world.Truth().Domains[0]
					want := fmt.Sprintf("`virsh detach-disk %s %s --live` on kvm3, and %s", d.Name,
						strings.TrimPrefix(file, "rbd:"), cmp.Or(thens[action], "apply again"))
					if op := f.lastOperation(action); op.Phase != state.Failed || !strings.Contains(op.Error, want) {
						t.Fatalf("the operation is %s: %s", op.Phase, op.Error)
					}
					f.must(f.world.OpenDirect(d.Host).DetachDisk(t.Context(), d.UUID, file))
					change(f)
					f.apply()
					if op := f.lastOperation(action); op.Phase != state.Done {
						t.Errorf("after the detachment, the operation is %s: %s", op.Phase, op.Error)
					}
					f.checkPlanEmpty()
					f.checkVolumes()
				})
			})
		}
	}
}

// attachLate returns the file of a detached volume that the only guest has got back. It runs on the last host, which is
// not the one through which shared pools are reached.
func (f *fleet) attachLate() string {
	f.spec.Instances[0].Host = "host.kvm3"
	f.volumes(3)
	f.apply()
	f.world.Inject(sim.Fault{Kind: sim.Late, Method: "AttachDisk", After: 3 * time.Minute, Times: 1})
	f.volumes(3, 0)
	f.apply()
	f.spec.Instances[0].Attach = nil
	f.apply()
	f.do(takeData)
	time.Sleep(5 * time.Minute)
	volume, _ := f.rec.State().Volumes.Get(string(f.spec.Volumes[0].Address))
	return volume.Path
}

func TestVolumeInTheDefinitionOfAForeignGuestIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "none", []string{"nfs"})
		f.spec.Instances[0].Attach = nil
		f.startController()
		defer f.kill()
		f.apply()
		volume, _ := f.rec.State().Volumes.Get(string(f.spec.Volumes[0].Address))
		_, err := f.world.DefineForeign("kvm3", "by hand", volume.Path)
		f.must(err)
		f.volumes(3)
		f.apply()
		want := "`virsh detach-disk 'by hand' " + volume.Path + " --config`"
		if op := f.lastOperation(state.DeleteVolume); op.Phase != state.Failed || !strings.Contains(op.Error, want) {
			t.Errorf("the deletion is %s: %s", op.Phase, op.Error)
		}
	})
}
