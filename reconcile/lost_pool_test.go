package reconcile_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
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
		action   planner.AskAction
		from, to string
	}{
		{planner.AskRestore, "rbd", "own"}, {planner.AskRestore, "rbd", "nfs"}, {planner.AskRestore, "nfs", "rbd"},
		{planner.AskRestore, "nfs", "lvm"}, {planner.AskRestore, "san", "own"}, {planner.AskRebuild, "nfs", "own"},
	} {
		onPools(t, func(l *poolLab) {
			saved := make([]sim.Data, 2)
			if c.action == planner.AskRestore {
				saved = l.data
				l.keepBackups()
				l.settle("a backup", backUp)
			}
			l.become(spec.Stopped)
			newest := l.data
			l.setPoolAway(true)
			l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = "pool.other", "pool.other"
			var advice []string
			for _, m := range l.plan().Warnings {
				advice = append(advice, m.Detail...)
			}
			if !strings.Contains(strings.Join(advice, " "), "`novaplan "+string(c.action)+" 'instance.vm[0]'`") {
				l.t.Fatalf("the plan advises %q", advice)
			}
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
