package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// setPoolAway takes pool.vms from all hosts, or gives it back.
func (f *poolFleet) setPoolAway(away bool) {
	pool := f.spec.Pools[0]
	if pool.Type == spec.PoolRBD {
		f.world.SetCephHung(pool.Path, away)
		return
	}
	for _, h := range f.spec.Hosts {
		f.world.SetPoolUnmounted(h.Name, pool.Path, away)
	}
}

// A guest is restored or rebuilt into another pool. Its own comes back after days, and has lost nothing.
func TestPoolIsLostAndFound(t *testing.T) {
	for _, c := range []struct {
		action   plan.AskAction
		from, to string
	}{
		{plan.AskRestore, "rbd", "own"}, {plan.AskRestore, "rbd", "nfs"}, {plan.AskRestore, "nfs", "rbd"},
		{plan.AskRestore, "nfs", "lvm"}, {plan.AskRestore, "san", "own"}, {plan.AskRebuild, "nfs", "own"},
	} {
		onPools(t, func(f *poolFleet) {
			saved := make([]sim.Data, 2)
			if c.action == plan.AskRestore {
				saved = f.data
				f.keepBackups()
				f.settle("a backup", backUp)
			}
			f.become(spec.Stopped)
			newest := f.data
			f.setPoolAway(true)
			f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool = "pool.other", "pool.other"
			f.wantAdvice("`novaplan " + string(c.action) + " 'instance.vm[0]'`")
			f.apply()
			f.data = saved
			f.settle("the recovery", askVM(c.action))
			f.setPoolAway(false)
			f.passDays(3)
			f.data = newest
			f.settle("the revert", revertLatest)
			f.become(spec.Running)
		}, c.from, c.to)
	}
}

// A guest loses its host and its pool at once, and is restored. The pool comes back after days.
func TestPoolIsLostWithTheHost(t *testing.T) {
	for _, kinds := range [][]string{{"nfs", "own"}, {"nfs", "rbd"}, {"san", "nfs"}} {
		onPools(t, func(f *poolFleet) {
			saved := f.data
			f.keepBackups()
			f.settle("a backup", backUp)
			newest := f.data
			f.killHost(1)
			f.setPoolAway(true)
			time.Sleep(5 * time.Minute)
			f.wantAdvice("name another pool")
			f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool = "pool.other", "pool.other"
			f.wantAdvice("`novaplan restore 'instance.vm[0]'`")
			f.apply()
			f.data = saved
			f.settle("the restore", restoreLatest)
			f.setPoolAway(false)
			f.world.SetCondition("kvm1", sim.Up)
			f.setMode(1, spec.ModeActive)
			f.apply()
			f.passDays(3)
			f.data = newest
			f.settle("the revert", revertLatest)
		}, kinds...)
	}
}

// A restore or rebuild writes nothing into a pool that has left the spec, and empties no disk that is intact.
func TestRecoveryAvoidsARemovedPool(t *testing.T) {
	for _, action := range []plan.AskAction{plan.AskRestore, plan.AskRebuild} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "", []string{"nfs", "own"})
			f.startController()
			defer f.kill()
			f.settle("create")
			saved := f.data
			f.keepBackups()
			f.settle("a backup", backUp)
			if action == plan.AskRebuild {
				saved = []sim.Data{{}, f.data[1]}
			}
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume",
				Err: &hypervisor.PoolError{Fault: hypervisor.PoolReadOnly, Err: hypervisor.ErrRefused}})
			f.asks = []plan.Ask{askVM(action)}
			ids := f.approve()
			f.crashesDuring(ids)
			if op, _ := f.rec.State().Operations.Get(ids[0]); !strings.Contains(op.Error, "name another pool") {
				f.t.Fatalf("it ends with %q", op.Error)
			}
			f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool, f.spec.Pools = "pool.other", "pool.other", f.spec.Pools[1:]
			f.crashesDuring(f.approve()) // The move fails too.
			f.world.ClearFaults("")
			f.asks = []plan.Ask{askVM(action)}
			f.crashesDuring(f.approve())
			if got, pool := f.readAll(), f.only().Pool.Path; !slices.Equal(got, saved) || pool != f.spec.Pools[0].Path {
				t.Errorf("after the %s it sees %v in %s, want %v:\n%s", action, got, pool, saved, f.dump())
			}
		})
	}
}

func (f *poolFleet) wantAdvice(want string) {
	f.t.Helper()
	var advice []string
	for _, m := range f.plan().Warnings {
		advice = append(advice, m.Detail...)
	}
	if !strings.Contains(strings.Join(advice, " "), want) {
		f.t.Fatalf("the plan advises %q, want %q", advice, want)
	}
}

// TestRefusedVolumeHasItsPoolEnsuredAgain: somebody may have given libvirt's pool another path.
func TestRefusedVolumeHasItsPoolEnsuredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
			if op.Instance == "instance.vm[1]" && at == "disks" && when == operation.Before {
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume", Err: hypervisor.ErrRefused, Times: 1})
				f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "EnsurePool", After: 20 * time.Second, Times: 1})
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.wantInstances(2)
		began := time.Now()
		if f.apply(); time.Since(began) < 20*time.Second {
			t.Error("the failed creation hasn't asked for its pool again")
		}
	})
}
