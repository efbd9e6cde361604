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
func (l *poolLab) backUpBecause(want ...state.FullReason) {
	l.t.Helper()
	l.loseSums()
	l.settle("a backup", backUp)
	for n, d := range l.rec.State().BackupsOf(l.only().UUID)[0].Disks {
		if d.WhyFull != want[n] || d.Incremental != (want[n] == "") {
			l.t.Errorf("%s is incremental: %v, with the reason %q; want %q", d.Name, d.Incremental, d.WhyFull, want[n])
		}
	}
}

func TestFullCopiesOfRawDisksHaveTheirReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", []string{"rbd"})
		l.startController()
		defer l.kill()
		l.settle("create")
		l.spec.Instances[0].Host = ""
		l.keepBackups()
		l.spec.Instances[0].Backup.FullEvery = 3
		l.backUpBecause(state.FullFirst, state.FullFirst)
		l.backUpBecause("", "")
		l.spec.Volumes[0].Size++
		l.settle("a larger volume")
		saved := slices.Clone(l.data)
		l.backUpBecause("", state.FullResized)
		l.data = saved
		l.settle("a restore", restoreLatest)
		l.backUpBecause(state.FullChain, state.FullChain)

		h := l.world.OpenDirect("kvm1")
		l.must(h.DestroyDomain(t.Context(), l.only().UUID))
		l.must(h.StartDomain(t.Context(), l.only().UUID))
		l.backUpBecause(state.FullForgotten, state.FullForgotten)
		l.settle("a migration", askVM(plan.AskMigrate))
		saved = slices.Clone(l.data)
		l.backUpBecause(state.FullMoved, state.FullMoved)
		l.data = saved
		l.settle("a restore", restoreLatest)
		l.backUpBecause(state.FullReplaced, state.FullReplaced)
	})
}
