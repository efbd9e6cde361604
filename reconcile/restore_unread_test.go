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
func withTwoPlaces(t *testing.T, rules spec.Backup, test func(l *lab, newest []sim.Data)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.startController()
		defer func() { l.kill() }()
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.spare", Name: "spare", Type: spec.PoolDir, Path: "/srv/spare"})
		l.wantInstances(1)
		l.applyOnFirst()
		l.spec.Instances[0].OnHostLoss = spec.LossRestore
		l.keepBackups()
		l.spec.Instances[0].Backup.Keep = 5
		l.writeAll(1)
		l.do(backUp)
		rules.Interval, rules.Keep = 1000*time.Hour, 5
		l.spec.Instances[0].Backup = &rules
		l.apply()
		newest := l.writeAll(2)
		l.do(backUp)
		test(l, newest)
	})
}

func TestUnaskedRestoreWaitsForAnUnmountedPlace(t *testing.T) {
	tier.Of(t, tier.CI)
	withTwoPlaces(t, spec.Backup{Folder: "share"}, func(l *lab, newest []sim.Data) {
		share := filepath.Join(l.opts.Backups.Root, "share")
		l.must(os.Rename(share, share+".away"))
		l.must(os.Mkdir(share, 0o700))
		l.killHost(1)
		for range 3 {
			l.apply()
		}
		if l.runningTotal() != 0 {
			t.Fatalf("it runs on %v", l.readAll())
		}
		l.checkFailedWith(state.Migrate, "mount that place")
		l.must(os.Remove(share))
		l.must(os.Rename(share+".away", share))
		l.apply()
		l.checkSees("once the share is back", newest)
	})
}

func TestUnaskedRestoreWaitsForTheHostWithTheNewestBackup(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, isBack := range map[string]bool{"it returns": true, "the operator does without it": false} {
		t.Run(name, func(t *testing.T) {
			withTwoPlaces(t, spec.Backup{Pool: "pool.spare"}, func(l *lab, newest []sim.Data) {
				l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm2"})
				l.killHost(1)
				l.killHost(2)
				l.apply()
				if l.runningTotal() != 0 {
					t.Fatalf("it runs on %v", l.readAll())
				}
				if isBack {
					l.reviveFirst()
					l.apply()
				} else {
					l.do(restoreLatest)
				}
				if got := l.readAll(); slices.Equal(got, newest) != isBack {
					t.Errorf("it has %v, and its newest backup %v", got, newest)
				}
			})
		})
	}
}
