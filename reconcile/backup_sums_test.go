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

func (f *fleet) filesOfSums() []string {
	files, err := filepath.Glob(filepath.Join(f.opts.Backups.Root, "daily", "*.sums"))
	f.must(err)
	return files
}

// backUpAs makes a backup with a letter for each disk: F if it is full, i if a bitmap had its changes, and c if it was
// compared. It returns the backup, and a function that restores it and checks the guest's data.
func (f *poolFleet) backUpAs(want string) (*state.Backup, func()) {
	f.t.Helper()
	saved := slices.Clone(f.data)
	f.settle("a backup", backUp)
	b, got := f.rec.State().BackupsOf(f.only().UUID)[0], ""
	for _, d := range b.Disks {
		got += map[[2]bool]string{{}: "F", {true}: "i", {true, true}: "c"}[[2]bool{d.Incremental, d.Compared}]
	}
	if got != want {
		f.t.Fatalf("the backup is %q, want %q\n%s", got, want, f.dump())
	}
	return b, func() {
		f.data = saved
		f.settle("a restore", plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Name: b.ID})
	}
}

// withLongChains starts a guest in a pool of that kind, whose backups are all kept.
func withLongChains(t *testing.T, kind string) *poolFleet {
	f := newPoolFleet(t, "", []string{kind})
	f.startController()
	f.settle("create")
	f.spec.Instances[0].Host = ""
	f.keepBackups()
	f.spec.Instances[0].Backup.FullEvery, f.spec.Instances[0].Backup.Keep = 20, 20
	return f
}

func TestDrainsAndCrashesStoreNoDiskAgain(t *testing.T) {
	for _, kind := range []string{"local", "rbd"} {
		synctest.Test(t, func(t *testing.T) {
			f := withLongChains(t, kind)
			defer f.kill()
			f.backUpAs("FF")
			f.backUpAs("ii")
			f.settle("a migration", askVM(plan.AskMigrate))
			afterMove := map[string]string{"local": "ii", "rbd": "cc"}[kind] // A raw disk has its bitmaps only in memory.
			_, restoreMoved := f.backUpAs(afterMove)
			f.backUpAs("ii")
			if kind == "rbd" { // A simulated qcow2 file keeps its bitmap.
				h := f.world.OpenDirect(f.only().Host.Short())
				f.must(h.DestroyDomain(t.Context(), f.only().UUID))
				f.must(h.StartDomain(t.Context(), f.only().UUID))
			} else {
				f.settle("another migration", askVM(plan.AskMigrate))
			}
			f.backUpAs(afterMove)
			_, restoreLast := f.backUpAs("ii")
			restoreMoved()
			restoreLast()
			_, restoreRestored := f.backUpAs("cc")
			restoreRestored()
			f.checkBackupFiles()
		})
	}
}

func TestDamagedListCostsAFullCopyOfItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := withLongChains(t, "rbd")
		defer f.kill()
		first, _ := f.backUpAs("FF")
		second, _ := f.backUpAs("ii")
		file := func(b *state.Backup) string {
			return filepath.Join(f.opts.Backups.Root, "daily", backup.SumsFile(b.PartsOf(0)[0]))
		}
		other, err := os.ReadFile(file(first))
		f.must(err)
		f.must(os.WriteFile(file(second), other, 0o600))
		f.settle("a migration", askVM(plan.AskMigrate))
		b, restore := f.backUpAs("Fc")
		if b.Disks[0].WhyFull != state.FullMoved {
			t.Errorf("the reason is %q", b.Disks[0].WhyFull)
		}
		restore()
	})
}
