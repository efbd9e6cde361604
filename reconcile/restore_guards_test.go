package reconcile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestRevertHeedsPreventDestroy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		restoredOver("local")(l)
		l.spec.Volumes[0].Lifecycle.PreventDestroy = true
		l.apply()
		l.checkAskRefused(revertLatest, "volume.data[0] has prevent_destroy")
		l.checkAskRefused(revertLatest, "brings back only root disk")
		l.spec.Volumes[0].Lifecycle.PreventDestroy, l.spec.Instances[0].Lifecycle.PreventDestroy = false, true
		l.apply()
		l.checkAskRefused(revertLatest, "instance.vm[0] has prevent_destroy")
	})
}

func TestRestoreReadsNoParentFromAnotherPlace(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		backedUpOnFirst("local")(l)
		parent := l.rec.State().BackupsOf(l.only().UUID)[0].Parent
		copyBackups(l, l, "tape")
		l.must(os.Remove(filepath.Join(l.opts.Backups.Root, "tape", "np-backup-"+parent+".json")))
		l.do(scanOf("tape"))
		l.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", From: "tape"},
			parent+", which is not in")
	})
}

func TestUnnamedFleetsKeepTheirBackupsApart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		other := newLab(t, 1, false)
		other.startController()
		defer other.kill()
		guests["adopted"].setup(other)
		other.do(backUp)
		guests["adopted"].setup(l)
		copyBackups(other, l, "daily")
		l.do(scanOf("daily"))
		l.checkAskRefused(restoreLatest, `of fleet "default"`)
		if own := l.rec.State().BackupsOf(l.only().UUID); len(own) > 0 {
			t.Errorf("%s counts as its own", own[0].ID)
		}
	})
}

func TestVolumeOfAnUndoneRestoreKeepsItsRetention(t *testing.T) {
	const retention = 1000 * time.Hour
	for _, hostDies := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			managedOnFirst(l)
			l.spec.Volumes[0].TrashRetention = retention
			l.apply()
			l.do(backUp)
			ask(restoreLatest)(l)
			l.interruptBefore("booted")
			l.writeAll(1)
			l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), l.only().UUID))
			if l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1}); hostDies {
				l.world.SetCondition("kvm1", sim.Down)
			}
			if l.startController(); hostDies {
				l.setMode(1, spec.ModeFenced)
				l.approve()
			}
			time.Sleep(time.Hour)
			for _, trash := range l.rec.State().Trash.All() {
				for _, d := range trash.Disks {
					if strings.Contains(d.Path, "-volume-") && trash.Expires.Sub(trash.At) == retention {
						return
					}
				}
			}
			t.Errorf("none of %v is kept as long as the volume\n%s", l.trashedFiles(), l.dump())
		})
	}
}
