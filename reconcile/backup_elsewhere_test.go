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

func (l *lab) do(a plan.Ask) {
	l.t.Helper()
	time.Sleep(time.Second)
	l.asks = []plan.Ask{a}
	l.apply()
}

// keepBackups gives the only instance a backup block, and applies it.
func (l *lab) keepBackups() {
	l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Folder: "daily"}
	l.apply()
}

func withBackups(l *lab) {
	l.wantInstances(1)
	l.volumes(1024, 0)
	l.keepBackups()
}

func backedUpTwice(l *lab) {
	withBackups(l)
	l.do(backUp)
	l.do(backUp)
}

func tendBackups(l *lab) {
	in, _ := l.vm(0)
	all := l.rec.State().BackupsOf(in.UUID)
	l.asks = []plan.Ask{
		{Action: plan.AskDiscardBackup, Instance: all[0].Address()},
		{Action: plan.AskVerifyBackup, Instance: all[1].Address()},
		{Action: plan.AskScanBackups, Instance: plan.ScannedFolder, Name: "daily"},
	}
}

func adoptedAndBackedUp(l *lab) {
	def := stranger(1)
	def.Name = "vm"
	l.wantAdopted(def)
	l.keepBackups()
	l.do(backUp)
	l.do(backUp)
}

// kindsOfBackups describes the recorded backups, the oldest first: a letter for each disk, F if it is full.
func (l *lab) kindsOfBackups() string {
	in, _ := l.rec.State().Instances.Get(string(l.spec.Instances[0].Address))
	var all []string
	for _, b := range slices.Backward(l.rec.State().BackupsOf(in.UUID)) {
		kinds := ""
		for _, d := range b.Disks {
			kinds += map[bool]string{true: "i", false: "F"}[d.Incremental]
		}
		all = append(all, kinds)
	}
	return strings.Join(all, " ")
}

// checkBackupFiles checks that the folder and the bucket have the files of the recorded backups and no others.
func (l *lab) checkBackupFiles() {
	l.t.Helper()
	want := 0
	for _, b := range l.rec.State().Backups.All() {
		for _, where := range b.Places() {
			if !where.InPool() {
				want += len(b.Disks) + 1
			}
		}
		for _, d := range b.Disks { // Copies get no lists.
			if d.Sums != "" && !b.Store.InPool() {
				want++
			}
		}
	}
	near, _ := filepath.Glob(filepath.Join(l.opts.Backups.Root, "daily", "*"))
	far, _ := filepath.Glob(filepath.Join(l.bucketDir(), "*"))
	if files := append(near, far...); len(files) != want {
		l.t.Errorf("the backups have %d files, and the folder %q", want, files)
	}
}

func TestBackupsElsewhereAreChainedAndPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		withBackups(l)
		*l.spec.Instances[0].Backup = spec.Backup{Interval: time.Hour, Keep: 2, FullEvery: 3, Folder: "daily"}
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(time.Minute)
		for _, want := range []string{"FF", "FF ii", "FF ii ii", "FF ii ii FF", "FF ii"} {
			if time.Sleep(time.Hour); l.kindsOfBackups() != want {
				t.Fatalf("the backups are %q, want %q\n%s", l.kindsOfBackups(), want, l.dump())
			}
			l.checkBackupFiles()
		}
		l.checkConverged()
	})
}

func TestBackupIsFullWhenInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*lab)
		want    string
	}{
		"a rebuild without lists": {func(l *lab) {
			l.loseSums()
			l.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		}, "FF Fi"},
		"a restore without lists": {func(l *lab) { l.loseSums(); l.do(restoreLatest) }, "FF"},
		"a resize":                {func(l *lab) { l.volumes(2048, 0); l.apply() }, "FF iF"},
		"a lost file": {func(l *lab) {
			files, _ := filepath.Glob(filepath.Join(l.opts.Backups.Root, "daily", "*.zst"))
			l.must(os.Remove(files[0]))
		}, "FF"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				withBackups(l)
				l.do(backUp)
				c.between(l)
				if l.do(backUp); l.kindsOfBackups() != c.want {
					t.Errorf("the backups are %q, want %q", l.kindsOfBackups(), c.want)
				}
				l.checkConverged()
			})
		})
	}
}

// A restore from a damaged file leaves the guest as it is, and the next one takes the backup before.
func TestRestoreOfDamagedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		backedUpTwice(l)
		before, _ := l.vm(0)
		all := l.rec.State().BackupsOf(before.UUID)
		l.must(os.WriteFile(filepath.Join(l.opts.Backups.Root, "daily", backup.DiskFile(all[0].ID, 1)), nil, 0o600))
		l.do(restoreLatest)
		if now, _ := l.vm(0); !slices.Equal(now.Disks, before.Disks) || l.runningTotal() != 1 ||
			!strings.Contains(l.lastOperation(state.Rebuild).Error, "damaged") {
			t.Errorf("after a restore that must fail:\n%s", l.dump())
		}
		l.do(restoreLatest)
		if op := l.lastOperation(state.Rebuild); op.Phase != state.Done || op.Backup.IDs[0] != all[1].ID ||
			l.rec.State().Trash.Len() != 2 {
			t.Errorf("after the second restore:\n%s", l.dump())
		}
		l.checkPlanEmpty()
		l.passDays(2)
		if n := l.rec.State().Trash.Len(); n != 0 {
			t.Errorf("%d entries stay in the trash", n)
		}
		l.checkPlanEmpty()
	})
}

func TestAdoptedGuestIsCopiedAndRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		if adoptedAndBackedUp(l); l.kindsOfBackups() != "FF ii" {
			t.Errorf("the backups of a qcow2 disk, a raw one and a CD-ROM are %q", l.kindsOfBackups())
		}
		l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"})
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "data1"})
		was, now := stranger(1).Disks, l.domainOf(stranger(1)).Disks
		if now[0] != was[0].Path || !strings.HasPrefix(now[1], "/data/np-") || now[2] != was[2].Path {
			t.Errorf("its disks are %q", now)
		}
		l.checkConverged()
	})
}
