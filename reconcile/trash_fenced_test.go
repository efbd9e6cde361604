package reconcile_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// A repair takes longer than the retention. Meanwhile the expired swap disk is no reason to give up the host.
func TestNewerDisksOutlastUnfence(t *testing.T) {
	withSwap := func(l *lab) { l.spec.Flavors[0].Swap = 64 }
	for name, tt := range map[string]struct{ setup, bringBack func(*lab) }{
		"failover": {func(l *lab) { withSwap(l); replicatedOnFirst(l) }, func(l *lab) { l.apply() }},
		"restore": {
			func(l *lab) { withSwap(l); managedOnFirst(l); l.do(backUp); l.writeAll(2) },
			func(l *lab) { l.do(restoreLatest) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverLab(t, tt.setup, func(l *lab, _, newest []sim.Data) {
				byHand := planner.FenceRequest{Host: "host.kvm1", ByHand: true}
				l.world.SetCondition("kvm1", sim.Down)
				time.Sleep(5 * time.Minute)
				l.must(l.c.Fence(l.t.Context(), byHand))
				tt.bringBack(l)
				l.passDays(3)

				l.world.SetCondition("kvm1", sim.Up)
				l.must(l.c.Unfence(l.t.Context(), byHand))
				time.Sleep(10 * time.Minute)
				l.apply()
				l.must(l.c.Housekeeping(l.t.Context()))
				l.do(revertLatest)
				if root := l.readAll()[0]; root != newest[0] { // The next disk is the swap, which is made anew.
					l.t.Errorf("after the revert, the root disk has %v, want %v", root, newest[0])
				}
			})
		})
	}
}

func TestExpiredReplicaWaitsQuietlyForItsFencedHost(t *testing.T) {
	inFailoverLab(t, replicatedOnFirst, func(l *lab, _, _ []sim.Data) {
		l.killHost(2)
		l.spec.Instances[0].Replica, l.spec.Instances[0].OnHostLoss = nil, ""
		l.apply()
		l.passDays(2)
		if l.rec.State().Trash.Len() == 0 {
			l.t.Error("the trash has forgotten the replica")
		}
	})
}
