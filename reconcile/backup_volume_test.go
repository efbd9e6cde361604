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
func withVolumeBackups(l *lab) {
	managedOnFirst(l)
	l.spec.Volumes[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Folder: "daily"}
	l.apply()
	l.writeAll(1)
	l.do(backUpData)
}

func TestVolumeIsBackedUpWithAndWithoutAGuest(t *testing.T) {
	for _, kind := range []string{"local", "rbd"} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "crashes", []string{kind})
			l.spec.Volumes[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 9, Folder: "daily"}
			l.startController()
			defer l.kill()
			l.settle("create")
			first := l.data[1]
			l.settle("a backup of the attached volume", backUpData)
			v, _ := l.rec.State().Volumes.Get("volume.data[0]")
			older := restoreDataBackup
			older.Name = l.rec.State().BackupsOf(v.UUID)[0].ID
			l.spec.Instances = nil
			l.settle("a termination")
			l.do(backUpData)
			if b := l.rec.State().BackupsOf(v.UUID)[0]; len(b.Disks) != 1 || !b.Disks[0].Incremental ||
				b.Disks[0].Compared != (kind == "rbd") {
				t.Errorf("in a %s pool, the second backup has %+v", kind, b.Disks)
			}
			for _, step := range []struct {
				ask  plan.Ask
				want sim.Data
			}{{older, first}, {revertData, l.data[1]}, {revertData, first}, {restoreDataBackup, l.data[1]}} {
				l.do(step.ask)
				l.checkHolds("volume.data[0]", step.want)
			}
		})
	}
}

func TestVolumeBackupsAreScheduledAndPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		withVolumeBackups(l)
		l.spec.Volumes[0].Backup = &spec.Backup{Interval: time.Hour, Keep: 2, FullEvery: 1, Folder: "daily"}
		l.spec.Instances[0].Attach = nil
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(4*time.Hour + 30*time.Minute)
		v, _ := l.rec.State().Volumes.Get("volume.data[0]")
		if all := l.rec.State().BackupsOf(v.UUID); len(all) != 2 || time.Since(all[0].At) > time.Hour {
			t.Fatalf("the backups are %+v\n%s", all, l.dump())
		}
		l.checkBackupFiles()
		l.checkConverged()
	})
}
