package reconcile_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withTwoPlaces runs a test on a guest on kvm1 that has an old backup in a folder, and its newest as rules say.
func withTwoPlaces(t *testing.T, rules spec.Backup, test func(f *fleet, newest []sim.Data)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer func() { f.kill() }()
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.spare", Name: "spare", Type: spec.PoolDir, Path: "/srv/spare"})
		f.wantInstances(1)
		f.applyOnFirst()
		f.spec.Instances[0].OnHostLoss = spec.LossRestore
		f.keepBackups()
		f.spec.Instances[0].Backup.Keep = 5
		f.writeAll(1)
		f.do(backUp)
		rules.Interval, rules.Keep = 1000*time.Hour, 5
		f.spec.Instances[0].Backup = &rules
		f.apply()
		newest := f.writeAll(2)
		f.do(backUp)
		test(f, newest)
	})
}

func TestUnaskedRestoreWaitsForAnUnmountedPlace(t *testing.T) {
	tier.Of(t, tier.CI)
	withTwoPlaces(t, spec.Backup{Folder: "share"}, func(f *fleet, newest []sim.Data) {
		share := filepath.Join(f.opts.Backups.Root, "share")
		f.must(os.Rename(share, share+".away"))
		f.must(os.Mkdir(share, 0o700))
		f.killHost(1)
		for range 3 {
			f.apply()
		}
		if f.runningTotal() != 0 {
			t.Fatalf("it runs on %v", f.readAll())
		}
		f.checkFailedWith(state.Migrate, "mount that place")
		f.must(os.Remove(share))
		f.must(os.Rename(share+".away", share))
		f.apply()
		f.checkSees("once the share is back", newest)
	})
}

func TestUnaskedRestoreWaitsForTheHostWithTheNewestBackup(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, isBack := range map[string]bool{"it returns": true, "the operator does without it": false} {
		t.Run(name, func(t *testing.T) {
			withTwoPlaces(t, spec.Backup{Pool: "pool.spare"}, func(f *fleet, newest []sim.Data) {
				f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm2"})
				f.killHost(1)
				f.killHost(2)
				f.apply()
				if f.runningTotal() != 0 {
					t.Fatalf("it runs on %v", f.readAll())
				}
				if isBack {
					f.reviveFirst()
					f.apply()
				} else {
					f.do(restoreLatest)
				}
				if got := f.readAll(); slices.Equal(got, newest) != isBack {
					t.Errorf("it has %v, and its newest backup %v", got, newest)
				}
			})
		})
	}
}
