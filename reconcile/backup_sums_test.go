package reconcile_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func (l *lab) filesOfSums() []string {
	files, err := filepath.Glob(filepath.Join(l.opts.Backups.Root, "daily", "*.sums"))
	l.must(err)
	return files
}

// loseSums deletes the lists of checksums, so that the next backup can compare no disk.
func (l *lab) loseSums() {
	for _, file := range l.filesOfSums() {
		l.must(os.Remove(file))
	}
}

// backUpAs makes a backup with a letter for each disk: F if it is full, i if a bitmap had its changes, and c if it was
// compared. It returns the backup, and a function that restores it and checks the guest's data.
func (l *poolLab) backUpAs(want string) (*state.Backup, func()) {
	l.t.Helper()
	saved := slices.Clone(l.data)
	l.settle("a backup", backUp)
	b, got := l.rec.State().BackupsOf(l.only().UUID)[0], ""
	for _, d := range b.Disks {
		got += map[[2]bool]string{{}: "F", {true}: "i", {true, true}: "c"}[[2]bool{d.Incremental, d.Compared}]
	}
	if got != want {
		l.t.Fatalf("the backup is %q, want %q\n%s", got, want, l.dump())
	}
	return b, func() {
		l.data = saved
		l.settle("a restore", plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Name: b.ID})
	}
}

// withLongChains starts a guest in a pool of that kind, whose backups are all kept.
func withLongChains(t *testing.T, kind string) *poolLab {
	l := newPoolLab(t, "", []string{kind})
	l.startController()
	l.settle("create")
	l.spec.Instances[0].Host = ""
	l.keepBackups()
	l.spec.Instances[0].Backup.FullEvery, l.spec.Instances[0].Backup.Keep = 20, 20
	return l
}

func TestDrainsAndCrashesStoreNoDiskAgain(t *testing.T) {
	for _, kind := range []string{"local", "rbd"} {
		synctest.Test(t, func(t *testing.T) {
			l := withLongChains(t, kind)
			defer l.kill()
			l.backUpAs("FF")
			l.backUpAs("ii")
			l.settle("a migration", askVM(plan.AskMigrate))
			_, restoreMoved := l.backUpAs("cc")
			l.backUpAs("ii")
			if kind == "rbd" { // A simulated qcow2 file keeps its bitmap.
				h := l.world.OpenDirect(l.only().Host.Short())
				l.must(h.DestroyDomain(t.Context(), l.only().UUID))
				l.must(h.StartDomain(t.Context(), l.only().UUID))
			} else {
				l.settle("another migration", askVM(plan.AskMigrate))
			}
			l.backUpAs("cc")
			_, restoreLast := l.backUpAs("ii")
			restoreMoved()
			restoreLast()
			_, restoreRestored := l.backUpAs("cc")
			restoreRestored()
			l.checkBackupFiles()
		})
	}
}

func TestDamagedListCostsAFullCopyOfItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := withLongChains(t, "rbd")
		defer l.kill()
		first, _ := l.backUpAs("FF")
		second, _ := l.backUpAs("ii")
		file := func(b *state.Backup) string {
			return filepath.Join(l.opts.Backups.Root, "daily", backup.SumsFile(b.ID, 0))
		}
		other, err := os.ReadFile(file(first))
		l.must(err)
		l.must(os.WriteFile(file(second), other, 0o600))
		l.settle("a migration", askVM(plan.AskMigrate))
		b, restore := l.backUpAs("Fc")
		if b.Disks[0].WhyFull != state.FullMoved {
			t.Errorf("the reason is %q", b.Disks[0].WhyFull)
		}
		restore()
	})
}
