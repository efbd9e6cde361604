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
	inFleet(t, func(t *testing.T, f *fleet) {
		restoredOver("local")(f)
		f.spec.Volumes[0].Lifecycle.PreventDestroy = true
		f.apply()
		f.checkAskRefused(revertLatest, "volume.data[0] has prevent_destroy")
		f.checkAskRefused(revertLatest, "brings back only root disk")
		f.spec.Volumes[0].Lifecycle.PreventDestroy, f.spec.Instances[0].Lifecycle.PreventDestroy = false, true
		f.apply()
		f.checkAskRefused(revertLatest, "instance.vm[0] has prevent_destroy")
	})
}

func TestRestoreReadsNoParentFromAnotherPlace(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		backedUpOnFirst("local")(f)
		parent := f.rec.State().BackupsOf(f.only().UUID)[0].Parent
		copyBackups(f, f, "tape")
		f.must(os.Remove(filepath.Join(f.opts.Backups.Root, "tape", "np-backup-"+parent+".json")))
		f.do(scanOf("tape"))
		f.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", From: "tape"},
			parent+", which is not in")
	})
}

func TestUnnamedFleetsKeepTheirBackupsApart(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		other := newFleet(t, 1, false)
		other.startController()
		defer other.kill()
		guests["adopted"].setup(other)
		other.do(backUp)
		guests["adopted"].setup(f)
		copyBackups(other, f, "daily")
		f.do(scanOf("daily"))
		f.checkAskRefused(restoreLatest, `of fleet "default"`)
		if own := f.rec.State().BackupsOf(f.only().UUID); len(own) > 0 {
			t.Errorf("%s counts as its own", own[0].ID)
		}
	})
}

func TestVolumeOfAnUndoneRestoreKeepsItsRetention(t *testing.T) {
	const retention = 1000 * time.Hour
	for _, hostDies := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			managedOnFirst(f)
			f.spec.Volumes[0].TrashRetention = retention
			f.apply()
			f.do(backUp)
			ask(restoreLatest)(f)
			f.interruptBefore("booted")
			f.writeAll(1)
			f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), f.only().UUID))
			if f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1}); hostDies {
				f.world.SetCondition("kvm1", sim.Down)
			}
			if f.startController(); hostDies {
				f.setMode(1, spec.ModeFenced)
				f.approve()
			}
			time.Sleep(time.Hour)
			for _, trash := range f.rec.State().Trash.All() {
				for _, d := range trash.Disks {
					if strings.Contains(d.Path, "-volume-") && trash.Expires.Sub(trash.At) == retention {
						return
					}
				}
			}
			t.Errorf("none of %v is kept as long as the volume\n%s", f.trashedFiles(), f.dump())
		})
	}
}
