package reconcile_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestRescueUnderFaults rescues guests and ends that again and again while calls fail, are lost or come late and the
// controller is killed. When all is well again, every guest runs from the root disk that it had, and nothing is left of
// the rescues but trash.
func TestRescueUnderFaults(t *testing.T) {
	tier.Of(t, tier.All) // The seed fixes the faults, but not the order of goroutines.
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rescueUnderFaults(t, seed) })
		})
	}
}

func rescueUnderFaults(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 11))
	f := newFleet(t, 3, seed%2 == 0)
	f.lateCreates = true
	f.startController()
	f.wantInstances(3)
	f.apply()
	for range 6 {
		f.disturb(random)
		if f.setPower(spec.Running); random.IntN(2) == 0 {
			f.rescue()
		}
		f.tryToApply(time.Duration(random.IntN(60_000)) * time.Millisecond)
		f.healSome(random)
		if random.IntN(2) == 0 {
			f.kill()
			f.startController()
		}
		f.checkNoViolations()
	}
	defer f.kill()
	f.heal()
	f.setPower(spec.Running)
	for range 6 {
		f.tryToApply(time.Hour)
		time.Sleep(time.Minute)
		if err := f.c.Housekeeping(t.Context()); err != nil {
			t.Logf("housekeeping: %v", err)
		}
	}
	f.checkPlanEmpty()
	f.checkDisksKept()
	f.checkBootDisks()
	if t.Failed() {
		t.Logf("seed %d\n%s\n%s", seed, strings.Join(f.faults, "\n"), f.dump())
	}
}

// TestHostDiesWhileRescuing: fencing the host abandons the rescue. A guest on shared storage is rescued on another
// host, and a local one when its host returns. No disk of the first attempt remains.
func TestHostDiesWhileRescuing(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for _, at := range []string{"cut", "define", "start", "booted"} {
			t.Run(fmt.Sprintf("%s/shared=%t", at, shared), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { dieWhileRescuing(t, at, shared) })
			})
		}
	}
}

func dieWhileRescuing(t *testing.T, at string, shared bool) {
	f := newFleet(t, 2, shared)
	f.killHostAt(state.Rescue, at)
	f.startController()
	defer f.kill()
	f.wantInstances(2)
	f.apply()
	f.rescue()
	f.approve()
	f.fenceFirstHost()
	if on := f.runningByHost(); shared && on["kvm2"] != 2 {
		t.Errorf("guests run on %v\n%s", on, f.dump())
	}
	f.world.SetCondition("kvm1", sim.Up)
	f.setMode(1, spec.ModeActive)
	f.apply()
	if err := f.c.Housekeeping(t.Context()); err != nil { // which removes the definition that the host kept
		t.Fatal(err)
	}
	f.apply()
	f.checkPlanEmpty()
	f.checkBootDisks()
	f.setPower(spec.Running)
	f.apply()
	f.passDays(2)
	f.checkPlanEmpty()
	f.checkBootDisks()
	if trash := f.rec.State().Trash.Len(); trash != 0 || f.runningTotal() != 2 {
		t.Errorf("%d in the trash, %d guests\n%s", trash, f.runningTotal(), f.dump())
	}
}
