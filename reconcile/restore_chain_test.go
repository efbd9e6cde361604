package reconcile_test

import (
	"strings"
	"testing"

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
