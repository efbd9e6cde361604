package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestStalledGuestEndsItsBackup(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 10 * time.Minute})
		time.AfterFunc(time.Minute+time.Millisecond, func() { // No look at the pool shows it.
			f.world.SetPoolFull("kvm1", "", true)
			f.world.StallGuests("kvm1")
			f.world.SetPoolFull("kvm1", "", false)
		})
		f.do(backUp)
		f.wantLastFailure(state.SnapshotOrBackup, "a failed write has paused the guest")
	})
}

// backingUpIntoPool runs a test with a guest in a pool of the first kind, whose backups go into one of the second.
func backingUpIntoPool(t *testing.T, kinds []string, test func(*poolFleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", kinds)
		f.world = sim.New(sim.Options{SharedPoolBytes: 1 << 30})
		f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Pool: "pool.other"}
		f.startController()
		defer f.kill()
		test(f)
	})
}

func TestDiskMayBeLargerThanThePoolOfItsBackups(t *testing.T) {
	backingUpIntoPool(t, []string{"lvm", "nfs"}, func(f *poolFleet) {
		f.spec.Volumes[0].Size = 2048
		f.settle("create")
		f.backUpNow()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CopyVolume", After: 10 * time.Minute})
		time.AfterFunc(time.Minute, func() { f.world.SetPoolFull("kvm1", "/srv/nfs", true) })
		f.do(backUp)
		f.wantLastFailure(state.SnapshotOrBackup, "must keep the files of the backup")
	})
}

func TestRestoreOnAHostCountsTheReplicasOfCeph(t *testing.T) {
	backingUpIntoPool(t, []string{"rbd", "own"}, func(f *poolFleet) {
		f.settle("create")
		f.backUpNow()
		f.spec.Pools = slices.Clone(f.spec.Pools) // The controller has the old list.
		ceph := *f.spec.Pools[0].Ceph
		ceph.Replicas, f.spec.Pools[0].Ceph = 1e5, &ceph
		f.apply()
		f.do(restoreLatest)
		f.wantLastFailure(state.RebuildOrRestore, "copying root takes up to")
	})
}

func TestFullStoreIsPrunedByTheLoweredRules(t *testing.T) {
	withRules(t, spec.Backup{Keep: 3, FullEvery: 1, Pool: "pool.vms"}, func(f *fleet) {
		oldest, kept, newest := f.backUpNow(), f.backUpNow(), f.backUpNow()
		failWith := func(cause string) string {
			f.must(f.world.Do("fail * UploadVolume err=" + cause))
			defer f.world.ClearFaults("")
			f.do(backUp)
			return f.lastOperation(state.SnapshotOrBackup).Error
		}
		failWith("nospace")
		f.wantKept(oldest, true)
		f.spec.Instances[0].Backup.Keep = 2
		f.apply()
		failWith("refused")
		f.wantKept(oldest, true)
		if message := failWith("nospace"); !strings.Contains(message, "or delete some") {
			f.t.Errorf("the backup fails with %q", message)
		}
		f.wantKept(oldest, false)
		f.wantKept(kept, true)
		f.wantKept(newest, true)
	})
}

// healthyServers is a cluster with so many servers.
type healthyServers struct {
	reconcile.Cluster
	count int
}

func (healthyServers) WasLeaderless() bool { return false }

func (c healthyServers) Servers(context.Context) plan.Servers {
	return slices.Repeat(plan.Servers{{Healthy: true}}, c.count)
}

func TestStreamWarnsWhereItsDeathCouldPauseTheGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, c := range []struct {
		servers int
		poolMiB spec.MiB
		warns   bool
	}{{0, 400, true}, {2, 400, true}, {3, 400, false}, {0, 2048, false}} {
		withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
			f.kill()
			f.opts.Cluster = healthyServers{count: c.servers}
			f.startController()
			f.spec.Hosts = slices.Clone(f.spec.Hosts)
			f.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 16, RAM: 65536, Disk: c.poolMiB}
			f.apply()
			said := f.saidDuring(func() { f.backUpNow() })
			if strings.Contains(said, "if novaplan dies during this copy") != c.warns {
				t.Errorf("%+v: the backup says %q", c, said)
			}
		})
	}
}
