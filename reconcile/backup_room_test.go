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
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func (l *lab) wantLastFailure(action state.Action, text string) {
	l.t.Helper()
	if op := l.lastOperation(action); op.Phase != state.Failed || !strings.Contains(op.Error, text) {
		l.t.Errorf("it is %s with %q; want a failure with %q", op.Phase, op.Error, text)
	}
}

func TestStalledGuestEndsItsBackup(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 10 * time.Minute})
		time.AfterFunc(time.Minute+time.Millisecond, func() { // No look at the pool shows it.
			l.world.SetPoolFull("kvm1", "", true)
			l.world.StallGuests("kvm1")
			l.world.SetPoolFull("kvm1", "", false)
		})
		l.do(backUp)
		l.wantLastFailure(state.TakeSnapshot, "a failed write has paused the guest")
	})
}

// backingUpIntoPool runs a test with a guest in a pool of the first kind, whose backups go into one of the second.
func backingUpIntoPool(t *testing.T, kinds []string, test func(*poolLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", kinds)
		l.world = sim.New(sim.Options{SharedPoolBytes: 1 << 30})
		l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Pool: "pool.other"}
		l.startController()
		defer l.kill()
		test(l)
	})
}

func TestDiskMayBeLargerThanThePoolOfItsBackups(t *testing.T) {
	backingUpIntoPool(t, []string{"lvm", "nfs"}, func(l *poolLab) {
		l.spec.Volumes[0].Size = 2048
		l.settle("create")
		l.backUpNow()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CopyVolume", After: 10 * time.Minute})
		time.AfterFunc(time.Minute, func() { l.world.SetPoolFull("kvm1", "/srv/nfs", true) })
		l.do(backUp)
		l.wantLastFailure(state.TakeSnapshot, "must keep the files of the backup")
	})
}

func TestRestoreOnAHostCountsTheReplicasOfCeph(t *testing.T) {
	backingUpIntoPool(t, []string{"rbd", "own"}, func(l *poolLab) {
		l.settle("create")
		l.backUpNow()
		l.spec.Pools = slices.Clone(l.spec.Pools) // The controller has the old list.
		ceph := *l.spec.Pools[0].Ceph
		ceph.Replicas, l.spec.Pools[0].Ceph = 1e5, &ceph
		l.apply()
		l.do(restoreLatest)
		l.wantLastFailure(state.Rebuild, "copying root takes up to")
	})
}

func TestFullStoreIsPrunedByTheLoweredRules(t *testing.T) {
	withRules(t, spec.Backup{Keep: 3, FullEvery: 1, Pool: "pool.vms"}, func(l *lab) {
		oldest, kept, newest := l.backUpNow(), l.backUpNow(), l.backUpNow()
		failWith := func(cause string) string {
			l.must(l.world.Do("fail * UploadVolume err=" + cause))
			defer l.world.ClearFaults("")
			l.do(backUp)
			return l.lastOperation(state.TakeSnapshot).Error
		}
		failWith("nospace")
		l.wantKept(oldest, true)
		l.spec.Instances[0].Backup.Keep = 2
		l.apply()
		failWith("refused")
		l.wantKept(oldest, true)
		if message := failWith("nospace"); !strings.Contains(message, "or delete some") {
			l.t.Errorf("the backup fails with %q", message)
		}
		l.wantKept(oldest, false)
		l.wantKept(kept, true)
		l.wantKept(newest, true)
	})
}

// healthyServers is a cluster with so many servers.
type healthyServers struct {
	reconcile.Cluster
	count int
}

func (healthyServers) WasLeaderless() bool { return false }

func (c healthyServers) Servers(context.Context) planner.Servers {
	return slices.Repeat(planner.Servers{{Healthy: true}}, c.count)
}

func TestStreamWarnsWhereItsDeathCouldPauseTheGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, c := range []struct {
		servers int
		poolMiB spec.MiB
		warns   bool
	}{{0, 400, true}, {2, 400, true}, {3, 400, false}, {0, 2048, false}} {
		withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
			l.kill()
			l.opts.Cluster = healthyServers{count: c.servers}
			l.startController()
			l.spec.Hosts = slices.Clone(l.spec.Hosts)
			l.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 16, RAM: 65536, Disk: c.poolMiB}
			l.apply()
			said := l.saidDuring(func() { l.backUpNow() })
			if strings.Contains(said, "if novaplan dies during this copy") != c.warns {
				t.Errorf("%+v: the backup says %q", c, said)
			}
		})
	}
}
