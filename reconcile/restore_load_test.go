package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// restoreChain backs the guest up twice, and restores it after prepare.
func (f *poolFleet) restoreChain(prepare func()) {
	f.keepBackups()
	f.settle("a backup", backUp)
	saved := slices.Clone(f.data)
	f.settle("another", backUp)
	f.data = saved
	prepare()
	f.settle("a restore", restoreLatest)
}

func TestRestoreNeedsNoRoomOnTheHost(t *testing.T) {
	for _, kind := range []string{"rbd", "lvm"} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "none", []string{kind})
			f.startController()
			defer f.kill()
			f.settle("create")
			f.restoreChain(func() {
				f.world.SetPoolFull("kvm1", state.DefaultPool, true)
				f.world.Inject(sim.Fault{Kind: sim.Lose, Method: "LoadCopies", Times: 1})
			})
		})
	}
}

func TestRestoreMergesFilesWithoutAccessToQEMU(t *testing.T) {
	for _, kind := range []string{"own", "lvm"} {
		onPools(t, func(f *poolFleet) {
			f.restoreChain(func() {
				f.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnsupported, Method: "LoadCopies"})
				for _, method := range []string{"UploadVolume", "CopyVolume"} {
					if f.trouble == "lost" {
						f.world.Inject(sim.Fault{Kind: sim.Lose, Method: method, Times: 1})
					}
				}
			})
		}, kind)
	}
}

func TestRestoreIntoAFullPoolNamesTheWayOut(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.backUpNow()
		f.world.SetPoolFull("kvm1", "", true)
		f.do(restoreLatest)
		if op := f.lastOperation(state.RebuildOrRestore); op.Phase != state.Failed ||
			!strings.Contains(op.Error, "free some room") {
			f.t.Errorf("it is %s: %s", op.Phase, op.Error)
		}
		f.world.SetPoolFull("kvm1", "", false)
		f.checkInvariants()
	})
}
