package reconcile_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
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
	l := newLab(t, 4, seed%2 == 0)
	l.lateCreates = true
	l.world = sim.New(sim.Options{
		Latency: 2 * time.Millisecond, Start: 300 * time.Millisecond, Boot: 5 * time.Second, Shutdown: 3 * time.Second,
		MigrationSpeed: 512 << 20, UploadSpeed: 330 << 20, GuestWrites: 64 << 20, Seed: seed,
	})
	l.startController()
	for range 6 {
		l.disturb(random)
		l.changeSpec(random)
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
	for range 6 {
		l.tryToApply(time.Hour)
		time.Sleep(time.Minute)
		if err := l.c.Housekeeping(t.Context()); err != nil {
			t.Logf("housekeeping: %v", err)
		}
	}
	l.checkPlanEmpty()
	l.checkDisksKept()
	for a, in := range l.rec.State().Instances.All() {
		if in.Phase != state.Active {
			t.Errorf("%s is %s: %s", a, in.Phase, in.Why)
		}
	}
	if t.Failed() {
		t.Logf("seed %d\n%s\n%s", seed, strings.Join(l.faults, "\n"), l.dump())
	}
}

// disturb injects a few random faults.
func (l *lab) disturb(random *rand.Rand) {
	methods := []string{
		"DefineDomain", "StartDomain", "DestroyDomain", "ShutdownDomain", "UndefineDomain", "GetDomain", "CreateVolume",
		"UploadVolume", "SendVolume",
		"DownloadVolume", "DeleteVolume", "GetVolume", "Migrate", "SetClaim", "GetClaim", "SaveDomain",
		"ResumeDomain", "*",
	}
	kinds := []sim.FaultKind{sim.Fail, sim.Drop, sim.Lose, sim.Late, sim.Delay}
	for range random.IntN(4) {
		kind, method := kinds[random.IntN(len(kinds))], methods[random.IntN(len(methods))]
		if kind == sim.Delay && (method == "DeleteVolume" || method == "CreateVolume" || method == "*") {
			kind = sim.Late // to a caller that stops waiting, a delayed call is a late one
		}
		f := sim.Fault{
			Kind: kind, Method: method,
			Host:  fmt.Sprintf("kvm%d", 1+random.IntN(4)),
			After: time.Duration(random.IntN(90)) * time.Second, Times: 1 + random.IntN(3),
		}
		l.faults = append(l.faults, fmt.Sprintf("%s %+v", time.Now().Format("04:05"), f))
		l.world.Inject(f)
	}
	if random.IntN(3) == 0 {
		conditions := []sim.Condition{sim.Cut, sim.Hung, sim.Down}
		name, condition := fmt.Sprintf("kvm%d", 1+random.IntN(4)), conditions[random.IntN(len(conditions))]
		l.faults = append(l.faults, fmt.Sprintf("%s %s is %v", time.Now().Format("04:05"), name, condition))
		l.world.SetCondition(name, condition)
	}
	if random.IntN(3) == 0 {
		kind := []sim.FaultKind{sim.Stick, sim.Break}[random.IntN(2)]
		l.world.Inject(sim.Fault{Kind: kind, Host: "*", Method: "Migrate", Times: 1})
	}
}

// changeSpec makes a random edit to the spec.
func (l *lab) changeSpec(random *rand.Rand) {
	switch random.IntN(4) {
	case 0:
		l.wantInstances(random.IntN(8))
	case 1, 2:
		for i := range l.spec.Hosts {
			l.spec.Hosts[i].Mode = spec.ModeActive
		}
		l.setMode(1+random.IntN(4), spec.ModeDrain)
	case 3:
		l.setPower([]spec.Power{spec.Running, spec.Stopped, spec.Paused, spec.Shelved}[random.IntN(4)])
	}
}

// tryToApply plans and approves, whatever the plan says, and waits for a while.
func (l *lab) tryToApply(d time.Duration) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), d)
	defer cancel()
	for range 10 {
		wanted := l.copySpec()
		p, _, err := l.c.Plan(ctx, &wanted, plan.Options{AllowPartial: true})
		if err != nil {
			return
		}
		approved, err := l.c.Approve(ctx, planner.Approval{
			Spec: &wanted, Options: plan.Options{AllowPartial: true}, Base: p.Base, Digest: p.Digest,
			Request: fmt.Sprintf("chaos-%d", l.rec.State().Index),
		})
		if err != nil {
			return
		}
		if !approved.Stale {
			_ = l.c.AwaitOperations(ctx, approved.Operations)
			return
		}
	}
}

func (l *lab) healSome(random *rand.Rand) {
	if random.IntN(2) == 0 {
		l.world.SetCondition(fmt.Sprintf("kvm%d", 1+random.IntN(4)), sim.Up)
	}
}

func (l *lab) heal() {
	l.world.ClearFaults("*")
	for i := range l.spec.Hosts {
		l.world.SetCondition(l.spec.Hosts[i].Name, sim.Up)
		l.spec.Hosts[i].Mode = spec.ModeActive
	}
	l.setPower(spec.Running)
}

// checkNoViolations fails the test if the simulator has detected a violation.
func (l *lab) checkNoViolations() {
	l.t.Helper()
	for _, v := range l.world.Truth().Violations {
		l.t.Fatalf("violation: %+v\n%s", v, l.dump())
	}
}
