package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/spec"
)

func TestCreateThenTerminate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(5)
		f.apply()
		f.checkConverged()
		if got := f.runningTotal(); got != 5 {
			t.Fatalf("%d guests run, want 5\n%s", got, f.dump())
		}
		f.wantInstances(2)
		f.apply()
		f.checkConverged()
		if got := f.runningTotal(); got != 2 {
			t.Fatalf("%d guests run, want 2\n%s", got, f.dump())
		}
		if n := f.rec.State().Trash.Len(); n != 3 {
			t.Errorf("%d in the trash, want 3", n)
		}
	})
}

func TestDrain(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 3, shared)
			f.startController()
			defer f.kill()
			f.wantInstances(6)
			f.apply()
			before := f.runningByHost()["kvm1"]
			f.setMode(1, spec.ModeDrain)
			f.apply()
			f.checkConverged()
			if before == 0 || f.runningByHost()["kvm1"] != 0 || f.runningTotal() != 6 {
				t.Errorf("shared=%v: kvm1 had %d guests; now %v\n%s", shared, before, f.runningByHost(), f.dump())
			}
		})
	}
}
