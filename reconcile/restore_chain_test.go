package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestChainThatAHostRefusesToMergeIsStreamed(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(l *lab) {
		for n := range uint32(8) {
			l.writeAll(1 + n%2)
			l.backUpNow()
		}
		want := l.writeAll(3)
		l.backUpNow()
		if kinds := l.kindsOfBackups(); strings.Count(kinds, "i") < 8 {
			l.t.Errorf("the backups are %s", kinds)
		}
		l.writeAll(4)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume", Err: hypervisor.ErrRefused})
		l.do(restoreLatest)
		if op := l.lastOperation(state.Rebuild); op.Phase != state.Done {
			l.t.Errorf("the restore is %s: %s", op.Phase, op.Error)
		}
		l.checkSees("after the restore", want)
	})
}

func TestVeryLongChainIsStreamed(t *testing.T) {
	tier.Of(t, tier.CI)
	withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(l *lab) {
		var want []sim.Data
		for n := range uint32(101) {
			want = l.writeAll(1 + n)
			l.backUpNow()
		}
		l.writeAll(200)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume", Err: hypervisor.ErrNoSpace}) // has no fallback
		l.do(restoreLatest)
		l.checkSees("after the restore", want)
	})
}

// Below LevelRealSize, a pool gets streamed files.
func TestChainOfStreamedAndPlainFilesIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
		l.mustCommit(state.Command{Bootstrap: &state.Bootstrap{
			ClusterID: "6f1c9a52-3f8e-4d7a-9c11-5a7b8c9d0e1f", Fleet: "default", Mode: state.Sim,
			Level: state.LevelRealSize - 1,
		}})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Pool: "pool.vms"}
		l.apply()
		l.writeAll(1)
		streamed := l.backUpNow()
		l.mustCommit(state.Command{RaiseLevel: &state.RaiseLevel{Level: state.LevelDrift}})
		want := l.writeAll(2)
		if b := l.backUpNow(); streamed.IsPlain() || !b.IsPlain() || b.Parent != streamed.ID {
			t.Fatalf("%+v doesn't mix formats with %+v", b, streamed)
		}
		l.writeAll(3)
		l.do(restoreLatest)
		l.checkSees("after the restore", want)
	})
}
