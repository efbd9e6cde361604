package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// A guest arrives, writes and stops while no controller looks, and a late call defines it at its source again.
func TestWritesAfterAnUnseenArrivalAreKept(t *testing.T) {
	for _, startsAtSource := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
			f.startController()
			defer func() { f.kill() }()
			f.wantInstances(1)
			f.applyOnFirst()
			in := f.only()
			definition := f.world.Truth().Domains[0].Definition
			f.setMode(1, spec.ModeDrain)
			f.approve()
			time.Sleep(time.Minute)
			f.kill()
			time.Sleep(time.Hour)
			written := f.workByHand("kvm2", in.UUID, 7)
			f.must(f.openHost(2).DestroyDomain(t.Context(), in.UUID))
			f.must(f.openHost(1).DefineDomain(t.Context(), definition))
			if startsAtSource {
				f.workByHand("kvm1", in.UUID, 8)
			}
			f.resumeWork()
			if there, _ := f.world.ReadDisk("kvm2", in.UUID, 0); startsAtSource && !f.isInTrash(written) ||
				!startsAtSource && there != written {
				t.Errorf("its writes at the destination are lost; started at the source: %t\n%s", startsAtSource, f.dump())
			}
		})
	}
}
