package reconcile_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// A repair takes longer than the retention. Meanwhile the expired swap disk is no reason to give up the host.
func TestNewerDisksOutlastUnfence(t *testing.T) {
	withSwap := func(f *fleet) { f.spec.Flavors[0].Swap = 64 }
	for name, tt := range map[string]struct{ setup, bringBack func(*fleet) }{
		"failover": {func(f *fleet) { withSwap(f); replicatedOnFirst(f) }, func(f *fleet) { f.apply() }},
		"restore": {
			func(f *fleet) { withSwap(f); managedOnFirst(f); f.do(backUp); f.writeAll(2) },
			func(f *fleet) { f.do(restoreLatest) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, tt.setup, func(f *fleet, _, newest []sim.Data) {
				byHand := planner.FenceRequest{Host: "host.kvm1", ByHand: true}
				f.world.SetCondition("kvm1", sim.Down)
				time.Sleep(5 * time.Minute)
				f.must(f.c.Fence(f.t.Context(), byHand))
				tt.bringBack(f)
				f.passDays(3)

				f.world.SetCondition("kvm1", sim.Up)
				f.must(f.c.Unfence(f.t.Context(), byHand))
				time.Sleep(10 * time.Minute)
				f.apply()
				f.must(f.c.Housekeeping(f.t.Context()))
				f.do(revertLatest)
				if root := f.readAll()[0]; root != newest[0] { // The next disk is the swap, which is made anew.
					f.t.Errorf("after the revert, the root disk has %v, want %v", root, newest[0])
				}
			})
		})
	}
}

func TestExpiredReplicaWaitsQuietlyForItsFencedHost(t *testing.T) {
	inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, _ []sim.Data) {
		f.killHost(2)
		f.spec.Instances[0].Replica, f.spec.Instances[0].OnHostLoss = nil, ""
		f.apply()
		f.passDays(2)
		if f.rec.State().Trash.Len() == 0 {
			f.t.Error("the trash has forgotten the replica")
		}
	})
}
