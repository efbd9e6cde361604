package reconcile_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// clientFleet is a fleet with a stack that the API owns.
type clientFleet struct {
	*fleet
	stopLoops func()
	requests  int
	labels    *rand.ChaCha8
	cloud     *cloud.Cloud
	wentBack  map[string]bool // servers whose clients asked for an older or empty root disk
}

func newClientFleet(t *testing.T, hosts int, shared bool) *clientFleet {
	f := &clientFleet{fleet: newFleet(t, hosts, shared), labels: rand.NewChaCha8([32]byte{}), wentBack: map[string]bool{}}
	f.spec.Flavors = append(f.spec.Flavors,
		spec.Flavor{Address: "flavor.large", Name: "large", VCPUs: 2, RAM: 4096, Disk: 10240},
		spec.Flavor{Address: "flavor.huge", Name: "huge", VCPUs: 2, RAM: 1 << 20, Disk: 10240})
	return f
}

// lead starts all loops of a leader.
func (f *clientFleet) lead() {
	f.startController()
	if f.rec.State().Desired == nil {
		f.apply()
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	c, ended, stopDrift := f.c, make(chan error, 1), f.startDriftController(driftcontrol.Options{})
	go func() { ended <- c.RunOwnedStacks(ctx) }()
	f.stopLoops = func() { cancel(); <-ended; stopDrift() }
}

func (f *clientFleet) crash() { f.stopLoops(); f.kill() }

func (f *clientFleet) view() *cloud.View {
	f.requests++
	if f.cloud == nil || f.cloud.Controller != cloud.Controller(f.c) {
		f.cloud = &cloud.Cloud{Record: f.rec, Controller: f.c, Random: f.labels}
	}
	v, err := f.cloud.View(auth.Caller{Kind: auth.Local, Role: state.Admin}, "shop", fmt.Sprint("client-", f.requests))
	if err != nil {
		f.t.Fatal(err)
	}
	return v
}

func (f *clientFleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("%v\n%s", err, f.dump())
	}
}

func (f *clientFleet) launch(flavor spec.Address) string {
	f.t.Helper()
	v := f.view()
	made, err := v.Launch(f.t.Context(), cloud.Launch{Name: "web", Flavor: v.IDOf(flavor),
		Image: v.IDOf("image.debian")})
	f.must(err)
	return made[0].ID
}

func (f *clientFleet) server(id string) *cloud.Server {
	f.t.Helper()
	s, err := f.view().Server(id)
	f.must(err)
	return s
}

// becomes lets time pass, and fails unless the server then has the status and no task.
func (f *clientFleet) becomes(id, status string) *cloud.Server {
	f.t.Helper()
	time.Sleep(5 * time.Minute)
	s := f.server(id)
	if s.Status() != status || s.Task != "" {
		f.t.Fatalf("%s is %s with task %q, want %s; object %+v\n%s", id, s.Status(), s.Task, status, s.Object, f.dump())
	}
	return s
}

func TestWhatCantBeDoneForAClientIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		defer f.crash()
		fits, unplaced := f.launch("flavor.small"), f.launch("flavor.huge")
		f.becomes(fits, "ACTIVE")
		if s := f.becomes(unplaced, "ERROR"); !strings.HasPrefix(s.Fault.Message, "No valid host was found. ") {
			t.Errorf("the fault is %q", s.Fault.Message)
		}
		v := f.view()
		f.must(v.Resize(t.Context(), fits, v.IDOf("flavor.huge"), nil))
		if s := f.becomes(fits, "ACTIVE"); s.Want.Flavor != "flavor.small" || f.view().ActionsOn(s)[0].Error == "" {
			t.Errorf("after a resize that fits nowhere: %+v", s.Want)
		}

		f.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 16, RAM: 4 << 20, Disk: 1 << 20}
		f.apply()
		f.becomes(unplaced, "ERROR")
		f.becomes(fits, "ACTIVE")

		remove := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		broken := f.launch("flavor.small")
		f.becomes(broken, "ERROR")
		remove()
		f.must(f.view().Delete(t.Context(), fits, unplaced, broken))
		time.Sleep(5 * time.Minute)
		if n := f.rec.State().Objects.Len(); n != 1 || f.runningTotal() > 0 { // The default group stays.
			t.Errorf("%d objects are left\n%s", n, f.dump())
		}
		index := f.rec.State().Index
		if time.Sleep(10 * time.Minute); f.rec.State().Index > index+2 { // An inventory may change.
			t.Errorf("%d entries were written while nothing was to do", f.rec.State().Index-index)
		}
		f.checkInvariants()
	})
}

func TestAGuestThatPoweredOffStaysOffUntilItsClientStartsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		defer f.crash()
		id := f.launch("flavor.small")
		s := f.becomes(id, "ACTIVE")
		f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), s.ID))
		f.becomes(id, "SHUTOFF")
		f.becomes(f.launch("flavor.small"), "ACTIVE")
		f.becomes(id, "SHUTOFF")
		f.must(f.view().Change(t.Context(), id, cloud.Start, nil))
		f.becomes(id, "ACTIVE")
	})
}

func TestARestoredServerGivesUpAFixedIPThatIsGone(t *testing.T) {
	const ip = "10.0.7.9"
	launch := func(f *clientFleet) string {
		v := f.view()
		made, err := v.Launch(f.t.Context(), cloud.Launch{Name: "web", Flavor: v.IDOf("flavor.small"),
			Image: v.IDOf("image.debian"), NICs: []spec.NIC{{Network: "network.lan", FixedIP: ip}}})
		f.must(err)
		return f.becomes(made[0].ID, "ACTIVE").ID
	}
	for name, meanwhile := range map[string]func(*clientFleet){
		"free":  func(*clientFleet) {},
		"taken": func(f *clientFleet) { launch(f) },
		"shelved": func(f *clientFleet) {
			other := launch(f)
			f.must(f.view().Change(f.t.Context(), other, cloud.Shelve, nil))
			f.becomes(other, "SHELVED_OFFLOADED")
		},
		"renumbered": func(f *clientFleet) { f.spec.Networks[0].CIDR = "10.8.0.0/24"; f.approve() },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newClientFleet(t, 1, false)
			f.lead()
			defer f.crash()
			id := launch(f)
			f.must(f.view().Delete(t.Context(), id))
			time.Sleep(time.Minute)
			meanwhile(f)
			f.must(f.view().Restore(t.Context(), id))
			f.becomes(id, "ACTIVE")
			f.must(f.view().Change(t.Context(), id, cloud.Stop, nil))
			if has := f.becomes(id, "SHUTOFF").Have.NICs[0].IP; (has == ip) != (name == "free") {
				t.Errorf("%s: it has %s", name, has)
			}
		})
	}
}

func TestAChangeWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 3, false)
		f.lead()
		defer f.crash()
		id := f.launch("flavor.small")
		host := f.becomes(id, "ACTIVE").Host.Name
		f.world.SetCondition(host, sim.Cut)
		f.must(f.view().Change(t.Context(), id, cloud.Stop, nil))
		f.becomes(f.launch("flavor.small"), "ACTIVE")
		if s := f.server(id); s.Task != cloud.TaskStop || s.Status() != "ACTIVE" {
			t.Errorf("on a silent host it is %s with task %q", s.Status(), s.Task)
		}
		f.world.SetCondition(host, sim.Up)
		f.becomes(id, "SHUTOFF")
	})
}

// TestClientsInChaos sends random requests while hosts and calls fail, hosts drain and leaders crash. In the end every
// change must have ended, each server must be as its client is told, and only deleted ones may be gone.
func TestClientsInChaos(t *testing.T) {
	tier.Of(t, tier.All) // The seed fixes the faults, but not the order of goroutines.
	for seed := range uint64(12 * *chaosRounds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { clientsInChaos(t, seed) })
		})
	}
}

func clientsInChaos(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 11))
	f := newClientFleet(t, 4, seed%2 == 0)
	f.lateCreates = true
	f.world = sim.New(sim.Options{
		Latency: 2 * time.Millisecond, Start: 300 * time.Millisecond, Boot: 5 * time.Second, Shutdown: 3 * time.Second,
		MigrationSpeed: 512 << 20, UploadSpeed: 330 << 20, Seed: seed,
	})
	f.lead()
	kept, taken := map[string]bool{}, 0
	for round := range 8 {
		if round%2 == 1 {
			f.disturb(random)
		}
		kept[f.launch("flavor.small")] = true
		for range 12 {
			if f.requestAnything(random, kept) == nil {
				taken++
			}
			time.Sleep(time.Duration(random.IntN(20_000)) * time.Millisecond >> random.IntN(12))
		}
		f.setMode(1, []spec.Mode{spec.ModeActive, spec.ModeDrain}[random.IntN(2)])
		f.tryToApply(time.Duration(random.IntN(20)) * time.Second)
		f.healSome(random)
		if random.IntN(2) == 0 {
			f.crash()
			f.lead()
		}
		f.checkNoLoss()
	}
	defer f.crash()
	f.heal()
	time.Sleep(30 * time.Minute)
	if taken < 10 {
		t.Errorf("only %d requests were taken", taken)
	}
	f.checkAsTold(kept)
}

// requestAnything sends one request about a random server. Many are refused, for the state that it is in.
func (f *clientFleet) requestAnything(random *rand.Rand, kept map[string]bool) error {
	v, ctx := f.view(), f.t.Context()
	all := v.Servers()
	if len(all) == 0 {
		return nil
	}
	id := all[random.IntN(len(all))].ID
	transitions := []cloud.Transition{
		cloud.Start, cloud.Stop, cloud.Pause, cloud.Unpause, cloud.Suspend, cloud.Resume, cloud.Shelve, cloud.Unrescue,
	}
	switch n := random.IntN(len(transitions) + 9); n - len(transitions) {
	case 0:
		return v.Resize(ctx, id, v.IDOf(f.spec.Flavors[random.IntN(3)].Address), nil)
	case 1:
		return v.Confirm(ctx, id)
	case 2:
		f.wentBack[id] = true
		return v.Revert(ctx, id)
	case 3:
		f.wentBack[id] = true
		return v.Rebuild(ctx, id, cloud.Rebuild{Image: v.IDOf("image.debian")})
	case 4:
		return v.Unshelve(ctx, id, nil, "")
	case 5:
		return v.Rescue(ctx, id, "")
	case 6:
		return v.Reboot(ctx, id, random.IntN(2) == 0)
	case 7:
		return v.Migrate(ctx, id, cloud.Migration{Live: random.IntN(2) == 0})
	case 8:
		if random.IntN(2) == 0 {
			kept[f.launch("flavor.small")] = true
			return nil
		}
		delete(kept, id)
		return v.Delete(ctx, id)
	default:
		return v.Change(ctx, id, transitions[n], nil)
	}
}

// checkAsTold compares what clients are told with the hosts.
func (f *clientFleet) checkAsTold(kept map[string]bool) {
	truths := map[spec.Power]hypervisor.Power{
		spec.Running: hypervisor.PowerRunning, spec.Stopped: hypervisor.PowerOff,
		spec.Paused: hypervisor.PowerPaused, spec.Suspended: hypervisor.PowerSaved,
	}
	all := f.view().Servers()
	for _, s := range all {
		if s.Have != nil && s.Have.Phase == state.Frozen {
			return // It needs an operator.
		}
		if !kept[s.ID] || s.Object.Change != nil || s.Task != "" {
			f.t.Errorf("%s: kept %v, task %q, change %+v, fault %+v\n%s",
				s.Address, kept[s.ID], s.Task, s.Object.Change, s.Object.Fault, f.dump())
		} else if want, onHost := truths[s.Power]; onHost && f.powerOf(s.Have.UUID) != want {
			f.t.Errorf("%s is said to be %s, and is %s", s.Address, s.Power, f.powerOf(s.Have.UUID))
		}
	}
	if len(all) != len(kept) {
		f.t.Errorf("%d servers, want %d", len(all), len(kept))
	}
	p, _, err := f.c.Plan(f.t.Context(), nil, plan.Options{Tenant: "shop"})
	drift := []state.Action{state.Stop, state.Suspend, state.Pause, state.Resume, state.Redefine} // from late calls
	if f.must(err); slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
		return !slices.Contains(drift, op.Action)
	}) {
		f.t.Errorf("work is left that no client waits for: %+v\n%s", p.Changes, f.dump())
	}
	f.checkNoLoss()
}

// checkNoLoss fails if a guest ran twice or lost data that its client didn't give up.
func (f *clientFleet) checkNoLoss() {
	for _, v := range f.world.Truth().Violations {
		if v.Kind != sim.OldDisk || !f.wentBack[v.UUID] {
			f.t.Fatalf("violation: %+v\n%s", v, f.dump())
		}
	}
}

func TestAbortingOneMigrationLeavesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 4, true)
		f.world = sim.New(sim.Options{MigrationSpeed: 16 << 20})
		f.lead()
		defer f.crash()
		ids, hosts := []string{f.launch("flavor.small"), f.launch("flavor.small")}, map[string]string{}
		for _, id := range ids {
			hosts[id] = f.becomes(id, "ACTIVE").Host.Name
		}
		for _, id := range ids {
			f.must(f.view().Migrate(t.Context(), id, cloud.Migration{Live: true}))
		}
		time.Sleep(10 * time.Second)
		f.must(f.view().AbortMigration(t.Context(), f.rec.State().Busy(f.server(ids[0]).Address)))
		for i, id := range ids {
			if moved := f.becomes(id, "ACTIVE").Host.Name != hosts[id]; moved != (i == 1) {
				t.Errorf("server %d has moved: %v\n%s", i, moved, f.dump())
			}
		}
	})
}
