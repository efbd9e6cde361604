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
func (l *poolLab) setPoolAway(away bool) {
	pool := l.spec.Pools[0]
	if pool.Type == spec.PoolRBD {
		l.world.SetCephHung(pool.Path, away)
		return
	}
	for _, h := range l.spec.Hosts {
		l.world.SetPoolUnmounted(h.Name, pool.Path, away)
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
		onPools(t, func(l *poolLab) {
			saved := make([]sim.Data, 2)
			if c.action == plan.AskRestore {
				saved = l.data
				l.keepBackups()
				l.settle("a backup", backUp)
			}
			l.become(spec.Stopped)
			newest := l.data
			l.setPoolAway(true)
			l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = "pool.other", "pool.other"
			l.wantAdvice("`novaplan " + string(c.action) + " 'instance.vm[0]'`")
			l.apply()
			l.data = saved
			l.settle("the recovery", askVM(c.action))
			l.setPoolAway(false)
			l.passDays(3)
			l.data = newest
			l.settle("the revert", revertLatest)
			l.become(spec.Running)
		}, c.from, c.to)
	}
}

// A guest loses its host and its pool at once, and is restored. The pool comes back after days.
func TestPoolIsLostWithTheHost(t *testing.T) {
	for _, kinds := range [][]string{{"nfs", "own"}, {"nfs", "rbd"}, {"san", "nfs"}} {
		onPools(t, func(l *poolLab) {
			saved := l.data
			l.keepBackups()
			l.settle("a backup", backUp)
			newest := l.data
			l.killHost(1)
			l.setPoolAway(true)
			time.Sleep(5 * time.Minute)
			l.wantAdvice("name another pool")
			l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = "pool.other", "pool.other"
			l.wantAdvice("`novaplan restore 'instance.vm[0]'`")
			l.apply()
			l.data = saved
			l.settle("the restore", restoreLatest)
			l.setPoolAway(false)
			l.world.SetCondition("kvm1", sim.Up)
			l.setMode(1, spec.ModeActive)
			l.apply()
			l.passDays(3)
			l.data = newest
			l.settle("the revert", revertLatest)
		}, kinds...)
	}
}

// A restore or rebuild writes nothing into a pool that has left the spec, and empties no disk that is intact.
func TestRecoveryAvoidsARemovedPool(t *testing.T) {
	for _, action := range []plan.AskAction{plan.AskRestore, plan.AskRebuild} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "", []string{"nfs", "own"})
			l.startController()
			defer l.kill()
			l.settle("create")
			saved := l.data
			l.keepBackups()
			l.settle("a backup", backUp)
			if action == plan.AskRebuild {
				saved = []sim.Data{{}, l.data[1]}
			}
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume",
				Err: &hypervisor.PoolError{Fault: hypervisor.PoolReadOnly, Err: hypervisor.ErrRefused}})
			l.asks = []plan.Ask{askVM(action)}
			ids := l.approve()
			l.crashesDuring(ids)
			if op, _ := l.rec.State().Operations.Get(ids[0]); !strings.Contains(op.Error, "name another pool") {
				l.t.Fatalf("it ends with %q", op.Error)
			}
			l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool, l.spec.Pools = "pool.other", "pool.other", l.spec.Pools[1:]
			l.crashesDuring(l.approve()) // The move fails too.
			l.world.ClearFaults("")
			l.asks = []plan.Ask{askVM(action)}
			l.crashesDuring(l.approve())
			if got, pool := l.readAll(), l.only().Pool.Path; !slices.Equal(got, saved) || pool != l.spec.Pools[0].Path {
				t.Errorf("after the %s it sees %v in %s, want %v:\n%s", action, got, pool, saved, l.dump())
			}
		})
	}
}

func (l *poolLab) wantAdvice(want string) {
	l.t.Helper()
	var advice []string
	for _, m := range l.plan().Warnings {
		advice = append(advice, m.Detail...)
	}
	if !strings.Contains(strings.Join(advice, " "), want) {
		l.t.Fatalf("the plan advises %q, want %q", advice, want)
	}
}

// TestRefusedVolumeHasItsPoolEnsuredAgain: somebody may have given libvirt's pool another path.
func TestRefusedVolumeHasItsPoolEnsuredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
			if op.Instance == "instance.vm[1]" && at == "disks" && when == operation.Before {
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume", Err: hypervisor.ErrRefused, Times: 1})
				l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "EnsurePool", After: 20 * time.Second, Times: 1})
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.wantInstances(2)
		began := time.Now()
		if l.apply(); time.Since(began) < 20*time.Second {
			t.Error("the failed creation hasn't asked for its pool again")
		}
	})
}
