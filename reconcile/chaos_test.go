package reconcile_test

import (
	"flag"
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

var chaosRounds = flag.Int("chaos", 1, "how many times their usual number of seeds the chaos tests run")

// TestChaos randomly edits the spec, kills the controller, loses replies, and disconnects and hangs hosts. Once the
// faults end, the fleet must converge.
func TestChaos(t *testing.T) {
	tier.Of(t, tier.All) // The seed fixes the faults, but not the order of goroutines.
	for seed := range 40 * *chaosRounds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { chaos(t, uint64(seed)) })
		})
	}
}

func chaos(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 7))
	f := newFleet(t, 4, seed%2 == 0)
	f.lateCreates = true
	f.world = sim.New(sim.Options{
		Latency: 2 * time.Millisecond, Start: 300 * time.Millisecond, Boot: 5 * time.Second, Shutdown: 3 * time.Second,
		MigrationSpeed: 512 << 20, UploadSpeed: 330 << 20, GuestWrites: 64 << 20, Seed: seed,
	})
	f.startController()
	for range 6 {
		f.disturb(random)
		f.changeSpec(random)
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
	for range 6 {
		f.tryToApply(time.Hour)
		time.Sleep(time.Minute)
		if err := f.c.Housekeeping(t.Context()); err != nil {
			t.Logf("housekeeping: %v", err)
		}
	}
	f.checkPlanEmpty()
	f.checkDisksKept()
	for a, in := range f.rec.State().Instances.All() {
		if in.Phase != state.Active {
			t.Errorf("%s is %s: %s", a, in.Phase, in.Why)
		}
	}
	if t.Failed() {
		t.Logf("seed %d\n%s\n%s", seed, strings.Join(f.faults, "\n"), f.dump())
	}
}

// changeSpec makes a random edit to the spec.
func (f *fleet) changeSpec(random *rand.Rand) {
	switch random.IntN(4) {
	case 0:
		f.wantInstances(random.IntN(8))
	case 1, 2:
		for i := range f.spec.Hosts {
			f.spec.Hosts[i].Mode = spec.ModeActive
		}
		f.setMode(1+random.IntN(4), spec.ModeDrain)
	case 3:
		f.setPower([]spec.Power{spec.Running, spec.Stopped, spec.Paused, spec.Shelved}[random.IntN(4)])
	}
}
