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
func (l *poolLab) restoreChain(prepare func()) {
	l.keepBackups()
	l.settle("a backup", backUp)
	saved := slices.Clone(l.data)
	l.settle("another", backUp)
	l.data = saved
	prepare()
	l.settle("a restore", restoreLatest)
}

func TestRestoreNeedsNoRoomOnTheHost(t *testing.T) {
	for _, kind := range []string{"rbd", "lvm"} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "none", []string{kind})
			l.startController()
			defer l.kill()
			l.settle("create")
			l.restoreChain(func() {
				l.world.SetPoolFull("kvm1", state.DefaultPool, true)
				l.world.Inject(sim.Fault{Kind: sim.Lose, Method: "LoadCopies", Times: 1})
			})
		})
	}
}

func TestRestoreMergesFilesWithoutAccessToQEMU(t *testing.T) {
	for _, kind := range []string{"own", "lvm"} {
		onPools(t, func(l *poolLab) {
			l.restoreChain(func() {
				l.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnsupported, Method: "LoadCopies"})
				for _, method := range []string{"UploadVolume", "CopyVolume"} {
					if l.trouble == "lost" {
						l.world.Inject(sim.Fault{Kind: sim.Lose, Method: method, Times: 1})
					}
				}
			})
		}, kind)
	}
}

func TestRestoreIntoAFullPoolNamesTheWayOut(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.backUpNow()
		l.world.SetPoolFull("kvm1", "", true)
		l.do(restoreLatest)
		if op := l.lastOperation(state.Rebuild); op.Phase != state.Failed || !strings.Contains(op.Error, "free some room") {
			l.t.Errorf("it is %s: %s", op.Phase, op.Error)
		}
		l.world.SetPoolFull("kvm1", "", false)
		l.checkInvariants()
	})
}
