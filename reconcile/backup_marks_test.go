package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// backUpBecause makes a backup, and checks the reason of each disk. "" stands for an incremental copy. No
// disk can be compared, because the lists of checksums are lost before.
func (f *poolFleet) backUpBecause(want ...state.FullReason) {
	f.t.Helper()
	f.loseSums()
	f.settle("a backup", backUp)
	for n, d := range f.rec.State().BackupsOf(f.only().UUID)[0].Disks {
		if d.WhyFull != want[n] || d.Incremental != (want[n] == "") {
			f.t.Errorf("%s is incremental: %v, with the reason %q; want %q", d.Name, d.Incremental, d.WhyFull, want[n])
		}
	}
}

func TestFullCopiesOfRawDisksHaveTheirReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", []string{"rbd"})
		f.startController()
		defer f.kill()
		f.settle("create")
		f.spec.Instances[0].Host = ""
		f.keepBackups()
		f.spec.Instances[0].Backup.FullEvery = 3
		f.backUpBecause(state.FullFirst, state.FullFirst)
		f.backUpBecause("", "")
		f.spec.Volumes[0].Size++
		f.settle("a larger volume")
		saved := slices.Clone(f.data)
		f.backUpBecause("", state.FullResized)
		f.data = saved
		f.settle("a restore", restoreLatest)
		f.backUpBecause(state.FullChain, state.FullChain)

		h := f.world.OpenDirect("kvm1")
		f.must(h.DestroyDomain(t.Context(), f.only().UUID))
		f.must(h.StartDomain(t.Context(), f.only().UUID))
		f.backUpBecause(state.FullForgotten, state.FullForgotten)
		f.settle("a migration", askVM(plan.AskMigrate))
		saved = slices.Clone(f.data)
		f.backUpBecause(state.FullMoved, state.FullMoved)
		f.data = saved
		f.settle("a restore", restoreLatest)
		f.backUpBecause(state.FullReplaced, state.FullReplaced)
	})
}
