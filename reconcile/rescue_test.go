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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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
	l := newLab(t, 3, seed%2 == 0)
	l.lateCreates = true
	l.startController()
	l.wantInstances(3)
	l.apply()
	for range 6 {
		l.disturb(random)
		if l.setPower(spec.Running); random.IntN(2) == 0 {
			l.rescue()
		}
		l.tryToApply(time.Duration(random.IntN(60_000)) * time.Millisecond)
		l.healSome(random)
		if random.IntN(2) == 0 {
			l.kill()
			l.startController()
		}
		l.checkNoViolations()
	}
	defer l.kill()
	l.heal()
	l.setPower(spec.Running)
	for range 6 {
		l.tryToApply(time.Hour)
		time.Sleep(time.Minute)
		if err := l.c.Housekeeping(t.Context()); err != nil {
			t.Logf("housekeeping: %v", err)
		}
	}
	l.checkPlanEmpty()
	l.checkDisksKept()
	l.checkBootDisks()
	if t.Failed() {
		t.Logf("seed %d\n%s\n%s", seed, strings.Join(l.faults, "\n"), l.dump())
	}
}

// checkBootDisks checks that exactly the rescued guests have a rescue disk, ahead of their own.
func (l *lab) checkBootDisks() {
	l.t.Helper()
	for _, d := range stampedDomains(l.world.Truth()) {
		in := l.instance(d.Stamp.Address)
		if in == nil {
			continue
		}
		roles := make([]hypervisor.DiskRole, len(d.Definition.Disks))
		for i, disk := range d.Definition.Disks {
			roles[i] = disk.Role
			if disk.Boot {
				roles[i] = hypervisor.DiskRoot
			}
		}
		first := []hypervisor.DiskRole{hypervisor.DiskRoot}
		if in.State == spec.Rescued {
			first = []hypervisor.DiskRole{hypervisor.DiskRescue, hypervisor.DiskRoot}
		}
		if got := fmt.Sprint(roles); !strings.HasPrefix(got, strings.TrimSuffix(fmt.Sprint(first), "]")) {
			l.t.Errorf("%s is wanted %s and has the disks %s", in.Address, in.State, got)
		}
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
	l := newLab(t, 2, shared)
	l.killHostAt(state.Rescue, at)
	l.startController()
	defer l.kill()
	l.wantInstances(2)
	l.apply()
	l.rescue()
	l.approve()
	l.fenceFirstHost()
	if on := l.runningByHost(); shared && on["kvm2"] != 2 {
		t.Errorf("guests run on %v\n%s", on, l.dump())
	}
	l.world.SetCondition("kvm1", sim.Up)
	l.setMode(1, spec.ModeActive)
	l.apply()
	if err := l.c.Housekeeping(t.Context()); err != nil { // which removes the definition that the host kept
		t.Fatal(err)
	}
	l.apply()
	l.checkPlanEmpty()
	l.checkBootDisks()
	l.setPower(spec.Running)
	l.apply()
	l.passDays(2)
	l.checkPlanEmpty()
	l.checkBootDisks()
	if trash := l.rec.State().Trash.Len(); trash != 0 || l.runningTotal() != 2 {
		t.Errorf("%d in the trash, %d guests\n%s", trash, l.runningTotal(), l.dump())
	}
}
