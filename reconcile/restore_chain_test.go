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
	withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(f *fleet) {
		for n := range uint32(8) {
			f.writeAll(1 + n%2)
			f.backUpNow()
		}
		want := f.writeAll(3)
		f.backUpNow()
		if kinds := f.kindsOfBackups(); strings.Count(kinds, "i") < 8 {
			f.t.Errorf("the backups are %s", kinds)
		}
		f.writeAll(4)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume", Err: hypervisor.ErrRefused})
		f.do(restoreLatest)
		if op := f.lastOperation(state.RebuildOrRestore); op.Phase != state.Done {
			f.t.Errorf("the restore is %s: %s", op.Phase, op.Error)
		}
		f.checkSees("after the restore", want)
	})
}

func TestVeryLongChainIsStreamed(t *testing.T) {
	tier.Of(t, tier.CI)
	withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(f *fleet) {
		var want []sim.Data
		for n := range uint32(101) {
			want = f.writeAll(1 + n)
			f.backUpNow()
		}
		f.writeAll(200)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume", Err: hypervisor.ErrNoSpace}) // has no fallback
		f.do(restoreLatest)
		f.checkSees("after the restore", want)
	})
}
