package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestFailedPlugCounts: if a memory hot-plug is refused, the old size counts. If it succeeds but the resize then fails,
// the added memory counts until the guest restarts.
func TestFailedPlugCounts(t *testing.T) {
	for _, c := range []struct {
		fails string
		has   int64 // MiB, after the resize has failed
	}{{"GrowDomain", 1024}, {"ResizeDisk", 4096}} {
		t.Run(c.fails, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, true)
				f.startController()
				defer f.kill()
				f.allowHotResize()
				f.wantInstances(1)
				f.apply()
				counts := func(when string, want int64) {
					t.Helper()
					in, _ := f.rec.State().Instances.Get("instance.vm[0]")
					h, _ := f.rec.State().Hosts.Get("host.kvm1")
					if in.Size.MemoryMiB != want || h.Used.MemoryMiB != want || in.Nominal().MemoryMiB != 1024 {
						t.Errorf("%s it counts with %+v, %+v of it spare, and its host with %+v; want %d MiB",
							when, in.Size, in.Spare, h.Used, want)
					}
				}
				f.grow()
				f.spec.Flavors[1].Swap = 0
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: c.fails, Times: 1})
				ids := f.approve()
				_ = f.c.AwaitOperations(t.Context(), ids)
				if op, _ := f.rec.State().Operations.Get(ids[0]); op.Kind != state.Hot || op.Phase != state.Failed {
					t.Fatalf("the resize is %s %s: %s", op.Kind, op.Phase, op.Error)
				}
				counts("after the failure", c.has)
				f.spec.Instances[0].Flavor = "flavor.small"
				f.setPower(spec.Stopped)
				f.apply()
				counts("when it is off", 1024)
				f.setPower(spec.Running)
				f.apply()
				f.checkPlanEmpty()
			})
		})
	}
}
