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

// clientLab is a lab with a stack that the API owns.
type clientLab struct {
	*lab
	stopLoops func()
	requests  int
	labels    *rand.ChaCha8
	wentBack  map[string]bool // servers whose clients asked for an older or empty root disk
}

func newClientLab(t *testing.T, hosts int, shared bool) *clientLab {
	l := &clientLab{lab: newLab(t, hosts, shared), labels: rand.NewChaCha8([32]byte{}), wentBack: map[string]bool{}}
	l.spec.Flavors = append(l.spec.Flavors,
		spec.Flavor{Address: "flavor.large", Name: "large", VCPUs: 2, RAM: 4096, Disk: 10240},
		spec.Flavor{Address: "flavor.huge", Name: "huge", VCPUs: 2, RAM: 1 << 20, Disk: 10240})
	return l
}

// lead starts all loops of a leader.
func (l *clientLab) lead() {
	l.startController()
	if l.rec.State().Desired == nil {
		l.apply()
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	c, ended, stopDrift := l.c, make(chan error, 1), l.startDriftController(driftcontrol.Options{})
	go func() { ended <- c.RunOwnedStacks(ctx) }()
	l.stopLoops = func() { cancel(); <-ended; stopDrift() }
}

func (l *clientLab) crash() { l.stopLoops(); l.kill() }

func (l *clientLab) view() *cloud.View {
	l.requests++
	v, err := (&cloud.Cloud{Record: l.rec, Controller: l.c, Random: l.labels}).View(
		auth.Caller{Kind: auth.Local, Role: state.Admin}, "shop", fmt.Sprint("client-", l.requests))
	if err != nil {
		l.t.Fatal(err)
	}
	return v
}

func (l *clientLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v\n%s", err, l.dump())
	}
}

func (l *clientLab) launch(flavor spec.Address) string {
	l.t.Helper()
	v := l.view()
	made, err := v.Launch(l.t.Context(), cloud.Launch{Name: "web", Flavor: v.IDOf(flavor),
		Image: v.IDOf("image.debian")})
	l.must(err)
	return made[0].ID
}

func (l *clientLab) server(id string) *cloud.Server {
	l.t.Helper()
	s, err := l.view().Server(id)
	l.must(err)
	return s
}

// becomes lets time pass, and fails unless the server then has the status and no task.
func (l *clientLab) becomes(id, status string) *cloud.Server {
	l.t.Helper()
	time.Sleep(5 * time.Minute)
	s := l.server(id)
	if s.Status() != status || s.Task != "" {
		l.t.Fatalf("%s is %s with task %q, want %s; object %+v\n%s", id, s.Status(), s.Task, status, s.Object, l.dump())
	}
	return s
}

func TestWhatCantBeDoneForAClientIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		defer l.crash()
		fits, unplaced := l.launch("flavor.small"), l.launch("flavor.huge")
		l.becomes(fits, "ACTIVE")
		if s := l.becomes(unplaced, "ERROR"); !strings.HasPrefix(s.Fault.Message, "No valid host was found. ") {
			t.Errorf("the fault is %q", s.Fault.Message)
		}
		v := l.view()
		l.must(v.Resize(t.Context(), fits, v.IDOf("flavor.huge"), nil))
		if s := l.becomes(fits, "ACTIVE"); s.Want.Flavor != "flavor.small" || l.view().ActionsOn(s)[0].Error == "" {
			t.Errorf("after a resize that fits nowhere: %+v", s.Want)
		}

		l.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 16, RAM: 4 << 20, Disk: 1 << 20}
		l.apply()
		l.becomes(unplaced, "ERROR")
		l.becomes(fits, "ACTIVE")

		remove := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		broken := l.launch("flavor.small")
		l.becomes(broken, "ERROR")
		remove()
		l.must(l.view().Delete(t.Context(), fits, unplaced, broken))
		time.Sleep(5 * time.Minute)
		if n := l.rec.State().Objects.Len(); n != 1 || l.runningTotal() > 0 { // The default group stays.
			t.Errorf("%d objects are left\n%s", n, l.dump())
		}
		index := l.rec.State().Index
		if time.Sleep(10 * time.Minute); l.rec.State().Index > index+2 { // An inventory may change.
			t.Errorf("%d entries were written while nothing was to do", l.rec.State().Index-index)
		}
		l.checkInvariants()
	})
}

func TestAGuestThatPoweredOffStaysOffUntilItsClientStartsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		defer l.crash()
		id := l.launch("flavor.small")
		s := l.becomes(id, "ACTIVE")
		l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), s.ID))
		l.becomes(id, "SHUTOFF")
		l.becomes(l.launch("flavor.small"), "ACTIVE")
		l.becomes(id, "SHUTOFF")
		l.must(l.view().Change(t.Context(), id, cloud.Start, nil))
		l.becomes(id, "ACTIVE")
	})
}

func TestARestoredServerGivesUpAFixedIPThatIsGone(t *testing.T) {
	const ip = "10.0.7.9"
	launch := func(l *clientLab) string {
		v := l.view()
		made, err := v.Launch(l.t.Context(), cloud.Launch{Name: "web", Flavor: v.IDOf("flavor.small"),
			Image: v.IDOf("image.debian"), NICs: []spec.NIC{{Network: "network.lan", FixedIP: ip}}})
		l.must(err)
		return l.becomes(made[0].ID, "ACTIVE").ID
	}
	for name, meanwhile := range map[string]func(*clientLab){
		"free":  func(*clientLab) {},
		"taken": func(l *clientLab) { launch(l) },
		"shelved": func(l *clientLab) {
			other := launch(l)
			l.must(l.view().Change(l.t.Context(), other, cloud.Shelve, nil))
			l.becomes(other, "SHELVED_OFFLOADED")
		},
		"renumbered": func(l *clientLab) { l.spec.Networks[0].CIDR = "10.8.0.0/24"; l.approve() },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newClientLab(t, 1, false)
			l.lead()
			defer l.crash()
			id := launch(l)
			l.must(l.view().Delete(t.Context(), id))
			time.Sleep(time.Minute)
			meanwhile(l)
			l.must(l.view().Restore(t.Context(), id))
			l.becomes(id, "ACTIVE")
			l.must(l.view().Change(t.Context(), id, cloud.Stop, nil))
			if has := l.becomes(id, "SHUTOFF").Have.NICs[0].IP; (has == ip) != (name == "free") {
				t.Errorf("%s: it has %s", name, has)
			}
		})
	}
}

func TestAChangeWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 3, false)
		l.lead()
		defer l.crash()
		id := l.launch("flavor.small")
		host := l.becomes(id, "ACTIVE").Host.Name
		l.world.SetCondition(host, sim.Cut)
		l.must(l.view().Change(t.Context(), id, cloud.Stop, nil))
		l.becomes(l.launch("flavor.small"), "ACTIVE")
		if s := l.server(id); s.Task != cloud.TaskStop || s.Status() != "ACTIVE" {
			t.Errorf("on a silent host it is %s with task %q", s.Status(), s.Task)
		}
		l.world.SetCondition(host, sim.Up)
		l.becomes(id, "SHUTOFF")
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
	l := newClientLab(t, 4, seed%2 == 0)
	l.lateCreates = true
	l.world = sim.New(sim.Options{
		Latency: 2 * time.Millisecond, Start: 300 * time.Millisecond, Boot: 5 * time.Second, Shutdown: 3 * time.Second,
		MigrationSpeed: 512 << 20, UploadSpeed: 330 << 20, Seed: seed,
	})
	l.lead()
	kept, taken := map[string]bool{}, 0
	for round := range 8 {
		if round%2 == 1 {
			l.disturb(random)
		}
		kept[l.launch("flavor.small")] = true
		for range 12 {
			if l.requestAnything(random, kept) == nil {
				taken++
			}
			time.Sleep(time.Duration(random.IntN(20_000)) * time.Millisecond >> random.IntN(12))
		}
		l.setMode(1, []spec.Mode{spec.ModeActive, spec.ModeDrain}[random.IntN(2)])
		l.tryToApply(time.Duration(random.IntN(20)) * time.Second)
		l.healSome(random)
		if random.IntN(2) == 0 {
			l.crash()
			l.lead()
		}
		l.checkNoLoss()
	}
	defer l.crash()
	l.heal()
	time.Sleep(30 * time.Minute)
	if taken < 10 {
		t.Errorf("only %d requests were taken", taken)
	}
	l.checkAsTold(kept)
}

// requestAnything sends one request about a random server. Many are refused, for the state that it is in.
func (l *clientLab) requestAnything(random *rand.Rand, kept map[string]bool) error {
	v, ctx := l.view(), l.t.Context()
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
		return v.Resize(ctx, id, v.IDOf(l.spec.Flavors[random.IntN(3)].Address), nil)
	case 1:
		return v.Confirm(ctx, id)
	case 2:
		l.wentBack[id] = true
		return v.Revert(ctx, id)
	case 3:
		l.wentBack[id] = true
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
			kept[l.launch("flavor.small")] = true
			return nil
		}
		delete(kept, id)
		return v.Delete(ctx, id)
	default:
		return v.Change(ctx, id, transitions[n], nil)
	}
}

// checkAsTold compares what clients are told with the hosts.
func (l *clientLab) checkAsTold(kept map[string]bool) {
	truths := map[spec.Power]hypervisor.Power{
		spec.Running: hypervisor.PowerRunning, spec.Stopped: hypervisor.PowerOff,
		spec.Paused: hypervisor.PowerPaused, spec.Suspended: hypervisor.PowerSaved,
	}
	all := l.view().Servers()
	for _, s := range all {
		if s.Have != nil && s.Have.Phase == state.Frozen {
			return // It needs an operator.
		}
		if !kept[s.ID] || s.Object.Change != nil || s.Task != "" {
			l.t.Errorf("%s: kept %v, task %q, change %+v, fault %+v\n%s",
				s.Address, kept[s.ID], s.Task, s.Object.Change, s.Object.Fault, l.dump())
		} else if want, onHost := truths[s.Power]; onHost && l.powerOf(s.Have.UUID) != want {
			l.t.Errorf("%s is said to be %s, and is %s", s.Address, s.Power, l.powerOf(s.Have.UUID))
		}
	}
	if len(all) != len(kept) {
		l.t.Errorf("%d servers, want %d", len(all), len(kept))
	}
	p, _, err := l.c.Plan(l.t.Context(), nil, plan.Options{Tenant: "shop"})
	drift := []state.Action{state.Stop, state.Suspend, state.Pause, state.Resume, state.Redefine} // from late calls
	if l.must(err); slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
		return !slices.Contains(drift, op.Action)
	}) {
		l.t.Errorf("work is left that no client waits for: %+v\n%s", p.Changes, l.dump())
	}
	l.checkNoLoss()
}

// checkNoLoss fails if a guest ran twice or lost data that its client didn't give up.
func (l *clientLab) checkNoLoss() {
	for _, v := range l.world.Truth().Violations {
		if v.Kind != sim.OldDisk || !l.wentBack[v.UUID] {
			l.t.Fatalf("violation: %+v\n%s", v, l.dump())
		}
	}
}

func TestAbortingOneMigrationLeavesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 4, true)
		l.world = sim.New(sim.Options{MigrationSpeed: 16 << 20})
		l.lead()
		defer l.crash()
		ids, hosts := []string{l.launch("flavor.small"), l.launch("flavor.small")}, map[string]string{}
		for _, id := range ids {
			hosts[id] = l.becomes(id, "ACTIVE").Host.Name
		}
		for _, id := range ids {
			l.must(l.view().Migrate(t.Context(), id, cloud.Migration{Live: true}))
		}
		time.Sleep(10 * time.Second)
		l.must(l.view().AbortMigration(t.Context(), l.rec.State().Busy(l.server(ids[0]).Address)))
		for i, id := range ids {
			if moved := l.becomes(id, "ACTIVE").Host.Name != hosts[id]; moved != (i == 1) {
				t.Errorf("server %d has moved: %v\n%s", i, moved, l.dump())
			}
		}
	})
}
