package reconcile_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

var (
	backUp        = plan.Ask{Action: plan.AskBackup, Instance: "instance.vm"}
	restoreLatest = plan.Ask{Action: plan.AskRestore, Instance: "instance.vm"}
)

func backedUpTwice(f *fleet) {
	withBackups(f)
	f.do(backUp)
	f.do(backUp)
}

func tendBackups(f *fleet) {
	in, _ := f.vm(0)
	all := f.rec.State().BackupsOf(in.UUID)
	f.asks = []plan.Ask{
		{Action: plan.AskDiscardBackup, Instance: all[0].Address()},
		{Action: plan.AskVerifyBackup, Instance: all[1].Address()},
		{Action: plan.AskScanBackups, Instance: plan.ScannedFolder, Name: "daily"},
	}
}

func heldNewest(f *fleet) {
	backedUpTwice(f)
	f.do(tendOf(plan.AskHoldBackup, f.rec.State().BackupsOf(f.only().UUID)[0]))
}

func exchangeHolds(f *fleet) {
	all := f.rec.State().BackupsOf(f.only().UUID)
	f.asks = []plan.Ask{tendOf(plan.AskReleaseBackup, all[0]), tendOf(plan.AskHoldBackup, all[1])}
}

func adoptedAndBackedUp(f *fleet) {
	def := stranger(1)
	def.Name = "vm"
	f.wantAdopted(def)
	f.keepBackups()
	f.do(backUp)
	f.do(backUp)
}

func TestBackupsAreChainedAndPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		withBackups(f)
		*f.spec.Instances[0].Backup = spec.Backup{Interval: time.Hour, Keep: 2, FullEvery: 3, Folder: "daily"}
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(time.Minute)
		for _, want := range []string{"FF", "FF ii", "FF ii ii", "FF ii ii FF", "FF ii"} {
			if time.Sleep(time.Hour); f.kindsOfBackups() != want {
				t.Fatalf("the backups are %q, want %q\n%s", f.kindsOfBackups(), want, f.dump())
			}
			f.checkBackupFiles()
		}
		f.checkConverged()
	})
}

func TestBackupIsFullWhenInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*fleet)
		want    string
	}{
		"a rebuild without lists": {func(f *fleet) {
			f.loseSums()
			f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		}, "FF Fi"},
		"a restore without lists": {func(f *fleet) { f.loseSums(); f.do(restoreLatest) }, "FF"},
		"a resize":                {func(f *fleet) { f.volumes(2048, 0); f.apply() }, "FF iF"},
		"a lost file": {func(f *fleet) {
			files, _ := filepath.Glob(filepath.Join(f.opts.Backups.Root, "daily", "*.zst"))
			f.must(os.Remove(files[0]))
		}, "FF"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				withBackups(f)
				f.do(backUp)
				c.between(f)
				if f.do(backUp); f.kindsOfBackups() != c.want {
					t.Errorf("the backups are %q, want %q", f.kindsOfBackups(), c.want)
				}
				f.checkConverged()
			})
		})
	}
}

// A restore from a damaged file leaves the guest as it is, and the next one takes the backup before.
func TestRestoreOfDamagedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		backedUpTwice(f)
		before, _ := f.vm(0)
		all := f.rec.State().BackupsOf(before.UUID)
		f.must(os.WriteFile(filepath.Join(f.opts.Backups.Root, "daily", backup.FileOf(all[0].PartsOf(1)[0])), nil, 0o600))
		f.do(restoreLatest)
		if now, _ := f.vm(0); !slices.Equal(now.Disks, before.Disks) || f.runningTotal() != 1 ||
			!strings.Contains(f.lastOperation(state.RebuildOrRestore).Error, "damaged") {
			t.Errorf("after a restore that must fail:\n%s", f.dump())
		}
		f.do(restoreLatest)
		if op := f.lastOperation(state.RebuildOrRestore); op.Phase != state.Done || op.Backup.IDs[0] != all[1].ID ||
			f.rec.State().Trash.Len() != 2 {
			t.Errorf("after the second restore:\n%s", f.dump())
		}
		f.checkPlanEmpty()
		f.passDays(2)
		if n := f.rec.State().Trash.Len(); n != 0 {
			t.Errorf("%d entries stay in the trash", n)
		}
		f.checkPlanEmpty()
	})
}

func TestAdoptedGuestIsCopiedAndRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		if adoptedAndBackedUp(f); f.kindsOfBackups() != "FF ii" {
			t.Errorf("the backups of a qcow2 disk, a raw one and a CD-ROM are %q", f.kindsOfBackups())
		}
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"})
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "data1"})
		was, now := stranger(1).Disks, f.domainOf(stranger(1)).Disks
		if now[0] != was[0].Path || !strings.HasPrefix(now[1], "/data/np-") || now[2] != was[2].Path {
			t.Errorf("its disks are %q", now)
		}
		f.checkConverged()
	})
}
