package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var (
	backUpData        = plan.Ask{Action: plan.AskBackup, Instance: "volume.data[0]"}
	restoreDataBackup = plan.Ask{Action: plan.AskRestore, Instance: "volume.data[0]"}
	revertData        = plan.Ask{Action: plan.AskRevert, Instance: "volume.data[0]"}
)

// withVolumeBackups gives a guest a volume with a backup block and its first write.
func withVolumeBackups(f *fleet) {
	managedOnFirst(f)
	f.spec.Volumes[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Folder: "daily"}
	f.apply()
	f.writeAll(1)
	f.do(backUpData)
}

func TestVolumeIsBackedUpWithAndWithoutAGuest(t *testing.T) {
	for _, kind := range []string{"local", "rbd"} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "crashes", []string{kind})
			f.spec.Volumes[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 9, Folder: "daily"}
			f.startController()
			defer f.kill()
			f.settle("create")
			first := f.data[1]
			f.settle("a backup of the attached volume", backUpData)
			v, _ := f.rec.State().Volumes.Get("volume.data[0]")
			older := restoreDataBackup
			older.Name = f.rec.State().BackupsOf(v.UUID)[0].ID
			f.spec.Instances = nil
			f.settle("a termination")
			f.do(backUpData)
			if b := f.rec.State().BackupsOf(v.UUID)[0]; len(b.Disks) != 1 || !b.Disks[0].Incremental ||
				b.Disks[0].Compared != (kind == "rbd") {
				t.Errorf("in a %s pool, the second backup has %+v", kind, b.Disks)
			}
			for _, step := range []struct {
				ask  plan.Ask
				want sim.Data
			}{{older, first}, {revertData, f.data[1]}, {revertData, first}, {restoreDataBackup, f.data[1]}} {
				f.do(step.ask)
				f.checkHolds("volume.data[0]", step.want)
			}
		})
	}
}

func TestVolumeBackupsAreScheduledAndPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		withVolumeBackups(f)
		f.spec.Volumes[0].Backup = &spec.Backup{Interval: time.Hour, Keep: 2, FullEvery: 1, Folder: "daily"}
		f.spec.Instances[0].Attach = nil
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(4*time.Hour + 30*time.Minute)
		v, _ := f.rec.State().Volumes.Get("volume.data[0]")
		if all := f.rec.State().BackupsOf(v.UUID); len(all) != 2 || time.Since(all[0].At) > time.Hour {
			t.Fatalf("the backups are %+v\n%s", all, f.dump())
		}
		f.checkBackupFiles()
		f.checkConverged()
	})
}
