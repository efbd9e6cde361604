package reconcile_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestLateMigrationWhileAnotherIsTried: a migration is abandoned and retried to another host. While the source is
// unresponsive, the first attempt takes effect, so the guest is at neither end of the second. It is recorded where it
// is, and work continues.
func TestLateMigrationWhileAnotherIsTried(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 3, shared)
			var once sync.Once
			l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if step == "look" && when == operation.Before && len(op.Tried) > 0 {
					once.Do(func() {
						l.world.SetCondition("kvm1", sim.Cut)
						time.AfterFunc(50*time.Second, func() { l.world.SetCondition("kvm1", sim.Up) })
					})
				}
			}
			l.startController()
			defer l.kill()
			l.setMode(2, spec.ModeDrain)
			l.setMode(3, spec.ModeDrain)
			l.wantInstances(1)
			l.apply()
			l.setMode(2, spec.ModeActive)
			l.setMode(3, spec.ModeActive)
			l.setMode(1, spec.ModeDrain)
			l.world.Inject(sim.Fault{
				Kind: sim.Late, Method: "Migrate", Host: "kvm1", After: 30 * time.Second, Times: 2,
			})
			l.approve()
			time.Sleep(10 * time.Minute)
			l.heal()
			time.Sleep(5 * time.Minute)
			l.setMode(1, spec.ModeDrain)
			l.apply()
			l.checkPlanEmpty()
			for a, in := range l.rec.State().Instances.All() {
				if in.Phase != state.Active {
					t.Errorf("%s is %s: %s", a, in.Phase, in.Why)
				}
			}
			if on := l.runningByHost(); on["kvm1"] != 0 || l.runningTotal() != 1 {
				t.Errorf("guests run on %v\n%s", on, l.dump())
			}
		})
	}
}

// TestLateMigrationAfterRedefinition: an abandoned migration takes effect after the guest was redefined, so the
// migrated domain's generation is no higher than the record's. The misplaced guest is found by another migration or by
// housekeeping.
func TestLateMigrationAfterRedefinition(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for _, another := range []bool{true, false} {
			t.Run(fmt.Sprintf("shared=%t/another=%t", shared, another), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { redefineBeforeItMoves(t, shared, another) })
			})
		}
	}
}

func redefineBeforeItMoves(t *testing.T, shared, another bool) {
	l := newLab(t, 3, shared)
	var once sync.Once
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.To == "host.kvm3" && op.Action == state.Migrate && step == "look" && when == operation.Before {
			once.Do(func() { time.Sleep(35 * time.Minute) }) // virtual: the first one takes effect
		}
	}
	l.startController()
	defer l.kill()
	l.abandonMigration(sim.Fault{Kind: sim.Late, After: 30 * time.Minute, Times: 9})
	in, _ := l.vm(0)
	l.edit(1, in.UUID)
	l.apply()
	if now, _ := l.vm(0); now.Generation == in.Generation {
		t.Fatal("it was not defined again: the test tests nothing")
	}
	if another {
		l.setMode(2, spec.ModeDrain)
		l.setMode(3, spec.ModeActive)
		l.setMode(1, spec.ModeDrain)
		l.approve()
	}
	time.Sleep(50 * time.Minute)
	l.heal()
	if err := l.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	l.setMode(2, spec.ModeDrain)
	l.apply()
	l.checkPlanEmpty()
	if in, host := l.vm(0); in.Phase != state.Active || host == 2 || l.runningTotal() != 1 {
		t.Errorf("%s on kvm%d, want it active elsewhere: %s\n%s", in.Phase, host, in.Why, l.dump())
	}
}

// edit changes the definition of a guest by hand, as with virsh edit.
func (l *lab) edit(host int, uuid string) {
	l.t.Helper()
	for _, d := range l.world.Truth().Domains {
		if d.UUID != uuid || d.Host != fmt.Sprintf("kvm%d", host) {
			continue
		}
		d.Definition.MemoryMiB -= 64
		if err := l.openHost(host).DefineDomain(l.t.Context(), d.Definition); err != nil {
			l.t.Fatal(err)
		}
	}
}

// TestLateMigrationBeforeTerminate: an abandoned migration takes effect during a terminate, so the guest vanishes from
// its host and runs on the destination. It must not count as terminated, and its disks must not be discarded.
func TestLateMigrationBeforeTerminate(t *testing.T) {
	for _, at := range []string{"look", "shutdown", "cut", "undefine"} {
		for _, shared := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/shared=%t", at, shared), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { terminateWhileItMoves(t, at, shared) })
			})
		}
	}
}

func terminateWhileItMoves(t *testing.T, at string, shared bool) {
	l := newLab(t, 2, shared)
	var once sync.Once
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == state.Terminate && step == at && when == operation.Before {
			once.Do(func() { time.Sleep(35 * time.Minute) }) // virtual: the migration takes effect
		}
	}
	l.startController()
	defer l.kill()
	l.abandonMigration(sim.Fault{Kind: sim.Late, After: 30 * time.Minute, Times: 9})
	l.wantInstances(0)
	l.apply()
	if in := l.rec.State().Instances.Len(); in != l.runningTotal() {
		t.Fatalf("%d instances are recorded, %d guests run\n%s", in, l.runningTotal(), l.dump())
	}
	if err := l.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	l.apply()
	l.checkPlanEmpty()
	if l.runningTotal() != 0 {
		t.Errorf("%d guests run, want none\n%s", l.runningTotal(), l.dump())
	}
}

// TestColdMoveUndoneTooLate kills the controller after a cold migration undefines the source but before that is
// recorded. The destination refuses the next controller once, but the guest has arrived and is recorded there.
func TestColdMoveUndoneTooLate(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			l.setMode(2, spec.ModeDrain)
			l.wantInstances(1)
			l.apply()
			l.setPower(spec.Stopped)
			l.apply()
			in, _ := l.vm(0)
			reached := make(chan struct{})
			l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				if step == "moved" && when == operation.Before {
					if err := l.openHost(1).UndefineDomain(t.Context(), in.UUID); err != nil {
						t.Error(err)
					}
					l.stop()
					close(reached)
				}
			}
			l.kill()
			l.startController()
			l.setMode(2, spec.ModeActive)
			l.setMode(1, spec.ModeDrain)
			l.approve()
			<-reached
			l.kill()
			l.opts.Trace = nil
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SetClaim", Host: "kvm2", Times: 1})
			l.startController()
			defer l.kill()
			l.apply()
			time.Sleep(10 * time.Minute)
			l.apply()
			l.checkPlanEmpty()
			l.checkDisksKept()
			if in, host := l.vm(0); in.Phase != state.Active || host != 2 {
				t.Errorf("%s on kvm%d, want it active on kvm2\n%s", in.Phase, host, l.dump())
			}
		})
	}
}

// TestTerminateBesideADeadHost: if the destination of a guest's abandoned migration is dead, the guest isn't terminated
// until that host is declared off.
func TestTerminateBesideADeadHost(t *testing.T) {
	for name, say := range map[string]func(l *lab){
		"fenced": func(l *lab) {
			l.setMode(2, spec.ModeFenced)
			l.approve()
		},
		"gone": func(l *lab) { l.declareHostGone("host.kvm2") },
		"gone from the spec": func(l *lab) {
			l.spec.Hosts = l.spec.Hosts[:1]
			l.approve()
			time.Sleep(10 * time.Minute) // virtual
			if op := l.lastOperation(state.Terminate); op.Phase.Final() {
				l.t.Fatalf("it is %s while it may run on kvm2", op.Phase)
			}
			l.declareHostGone("host.kvm2")
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { terminateWithDeadHost(t, say) }) })
	}
}

func terminateWithDeadHost(t *testing.T, say func(*lab)) {
	l := newLab(t, 2, true)
	l.startController()
	defer l.kill()
	l.abandonMigration(sim.Fault{Kind: sim.Fail})
	l.world.SetCondition("kvm2", sim.Cut)
	l.wantInstances(0)
	l.apply()
	time.Sleep(10 * time.Minute)
	if got := l.lastOperation(state.Terminate).Phase; got.Final() {
		t.Fatalf("it is %s while it may run on kvm2", got)
	}
	say(l)
	time.Sleep(10 * time.Minute)
	if got := l.lastOperation(state.Terminate); got.Phase != state.Done || l.rec.State().Instances.Len() != 0 ||
		l.runningTotal() != 0 {
		t.Errorf("it is %s: %s\n%s", got.Phase, got.Error, l.dump())
	}
	l.apply()
	if p := l.plan(); !p.Empty() {
		t.Errorf("something waits for the dead host still: %+v\n%s", p.Operations, l.dump())
	}
}

// abandonMigration puts a guest on kvm1 and makes its migration to kvm2 fail with the given fault.
func (l *lab) abandonMigration(how sim.Fault) {
	l.t.Helper()
	for n := range l.spec.Hosts[1:] {
		l.setMode(n+2, spec.ModeDrain)
	}
	l.wantInstances(1)
	l.apply()
	l.failMigration(how)
}

// failMigration drains kvm1 to kvm2 with the given fault, and then withdraws the drain.
func (l *lab) failMigration(how sim.Fault) {
	l.t.Helper()
	how.Method, how.Host = "Migrate", "kvm1"
	l.world.Inject(how)
	l.setMode(1, spec.ModeDrain)
	l.setMode(2, spec.ModeActive)
	l.apply()
	l.world.ClearFaults("*")
	l.setMode(1, spec.ModeActive)
}

// lastOperation returns the newest operation with an action.
func (l *lab) lastOperation(action state.Action) *state.Operation {
	l.t.Helper()
	var last *state.Operation
	for _, op := range l.rec.State().Operations.All() {
		if op.Action == action && (last == nil || state.CompareIDs(op.ID, last.ID) > 0) {
			last = op
		}
	}
	if last == nil {
		l.t.Fatalf("there was no %s\n%s", action, l.dump())
	}
	return last
}

// declareHostGone says in a takeover that a host which doesn't answer is off for good.
func (l *lab) declareHostGone(host spec.Address) {
	l.t.Helper()
	wanted := l.copySpec()
	if err := l.c.Takeover(l.t.Context(), &wanted, []spec.Address{host}, "test"); err != nil {
		l.t.Fatal(err)
	}
}

// TestTerminateBesideAnyDeadHost: a dead host doesn't block a terminate if it is only a former host, or the destination
// of a migration that never started.
func TestTerminateBesideAnyDeadHost(t *testing.T) {
	for name, before := range map[string]func(l *lab){
		"it was there": func(l *lab) { l.apply() },
		"it never set out": func(l *lab) {
			l.withdrawn()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer func() { l.kill() }()
				l.setMode(2, spec.ModeDrain)
				l.wantInstances(1)
				l.apply()
				l.setMode(2, spec.ModeActive)
				l.setMode(1, spec.ModeDrain)
				before(l)
				l.setMode(1, spec.ModeActive)
				l.setMode(2, spec.ModeDrain)
				l.apply()
				l.world.SetCondition("kvm2", sim.Cut)
				l.wantInstances(0)
				l.apply()
				if st := l.rec.State(); st.Instances.Len() != 0 || l.runningTotal() != 0 {
					t.Errorf("%d instances, %d guests\n%s", st.Instances.Len(), l.runningTotal(), l.dump())
				}
			})
		})
	}
}

// migrateByHand live-migrates a guest outside the controller, as virsh would.
func (l *lab) migrateByHand(in *state.Instance, from, to int) {
	l.t.Helper()
	ctx := l.t.Context()
	for _, d := range l.world.Truth().Domains {
		if d.UUID != in.UUID || d.Host != fmt.Sprintf("kvm%d", from) {
			continue
		}
		for _, err := range []error{
			l.openHost(from).DestroyDomain(ctx, in.UUID), l.openHost(from).UndefineDomain(ctx, in.UUID),
			l.openHost(to).DefineDomain(ctx, d.Definition), l.openHost(to).StartDomain(ctx, in.UUID),
		} {
			if err != nil {
				l.t.Fatal(err)
			}
		}
		return
	}
	l.t.Fatalf("it isn't on kvm%d\n%s", from, l.dump())
}

// TestMovedByHandAfterAMigration: a guest is moved by hand to the destination of a recent migration. This isn't
// mistaken for the migration's late effect, whatever operations preceded it. Later operations can make it ambiguous;
// see planner.MigratedLate.
func TestMovedByHandAfterAMigration(t *testing.T) {
	for _, redefined := range []bool{true, false} {
		t.Run(fmt.Sprintf("redefined before=%t", redefined), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.setMode(2, spec.ModeDrain)
				l.setMode(3, spec.ModeDrain)
				l.wantInstances(1)
				l.apply()
				if redefined {
					in, _ := l.vm(0)
					l.edit(1, in.UUID)
					l.apply()
				}
				failedMove(l)
				in, _ := l.vm(0)
				l.migrateByHand(in, 1, 2)
				refusesToAdopt(l)
			})
		})
	}
}

// failedMove lets a migration from kvm1 to kvm2 fail.
func failedMove(l *lab) {
	l.t.Helper()
	l.failMigration(sim.Fault{Kind: sim.Fail})
	l.apply()
	if _, host := l.vm(0); host != 1 {
		l.t.Fatalf("it went: the test tests nothing\n%s", l.dump())
	}
}

// refusesToAdopt fails the test if housekeeping records a guest on another host.
func refusesToAdopt(l *lab) {
	l.t.Helper()
	if err := l.c.Housekeeping(l.t.Context()); err != nil {
		l.t.Error(err)
	}
	if _, host := l.vm(0); host != 1 {
		l.t.Errorf("it was recorded on kvm%d unasked\n%s", host, l.dump())
	}
}

// TestDoubtfulIsNotAdopted: a domain that a late migration seems to have delivered, with a lower generation than the
// record's, isn't adopted if another host also has it or is unreachable.
func TestDoubtfulIsNotAdopted(t *testing.T) {
	for _, doubt := range []string{"none", "another has it", "one is silent"} {
		t.Run(doubt, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.setMode(2, spec.ModeDrain)
				l.setMode(3, spec.ModeDrain)
				l.wantInstances(1)
				l.apply()
				failedMove(l)
				time.Sleep(time.Minute)
				in, _ := l.vm(0)
				l.edit(1, in.UUID)
				l.apply() // that raises the record's generation
				in, _ = l.vm(0)
				switch doubt {
				case "another has it":
					for _, d := range l.world.Truth().Domains {
						if err := l.openHost(3).DefineDomain(t.Context(), d.Definition); err != nil {
							t.Fatal(err)
						}
					}
				case "one is silent":
					l.world.SetCondition("kvm3", sim.Cut)
				}
				l.migrateByHand(in, 1, 2)
				if doubt != "none" {
					refusesToAdopt(l)
					return
				}
				if err := l.c.Housekeeping(t.Context()); err != nil {
					t.Error(err)
				}
				if _, host := l.vm(0); host != 2 {
					t.Errorf("it isn't recorded where it is\n%s", l.dump())
				}
			})
		})
	}
}

// A domain may be missing because an abandoned migration has moved it, with its disks, to a host that is silent now.
func TestMissingDomainWaitsForAnAbandonedDestination(t *testing.T) {
	for _, planned := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.abandonMigration(sim.Fault{Kind: sim.Fail})
			l.loseDomains()
			silence := func() { l.world.SetCondition("kvm2", sim.Cut) }
			if planned {
				l.approveThen(silence)
			} else if silence(); !strings.Contains(fmt.Sprint(l.plan().Warnings), "may be on kvm2") {
				t.Errorf("the plan: %+v", l.plan())
			}
			time.Sleep(10 * time.Minute)
			if l.runningTotal() > 0 {
				t.Errorf("planned=%t: it runs on what may be its old disks\n%s", planned, l.dump())
			}
			l.world.SetCondition("kvm2", sim.Up)
			time.Sleep(10 * time.Minute)
			l.apply()
			if l.runningByHost()["kvm1"] != 1 {
				t.Errorf("planned=%t: it isn't restored\n%s", planned, l.dump())
			}
		})
	}
}

// A definition that reached the destination of an abandoned migration late has the higher generation, and no disks.
func TestTakeoverIgnoresALateDefinition(t *testing.T) {
	for _, source := range []sim.Condition{sim.Up, sim.Cut, "without the domain"} {
		inLab(t, func(t *testing.T, l *lab) {
			l.abandonMigration(sim.Fault{Kind: sim.Fail})
			in, _ := l.vm(0)
			l.must(l.openHost(1).DestroyDomain(t.Context(), in.UUID))
			late, moved := l.definitionOf(in.UUID), *in
			moved.Host, moved.Generation = "host.kvm2", in.Generation+1
			var err error
			late.Stamp, err = operation.Stamp(l.rec.State(), &moved, "test")
			l.must(err)
			l.must(l.openHost(2).DefineDomain(t.Context(), late))
			if source == "without the domain" {
				l.must(l.openHost(1).UndefineDomain(t.Context(), in.UUID))
			} else {
				l.world.SetCondition("kvm1", source)
			}
			_ = l.c.Takeover(t.Context(), &l.spec, nil, "test") // It fails for a silent host.
			l.world.SetCondition("kvm1", sim.Up)
			l.must(l.c.Takeover(t.Context(), &l.spec, nil, "test"))
			l.apply()
			l.passDays(1)
			l.checkPlanEmpty()
			if l.runningByHost()["kvm1"] != 1 {
				t.Errorf("%s: guests run on %v\n%s", source, l.runningByHost(), l.dump())
			}
		})
	}
}

func TestResumedRestoreKeepsItsGuestRunning(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.abandonMigration(sim.Fault{Kind: sim.Fail})
		l.loseDomains()
		l.interruptBefore("verify")
		l.world.SetCondition("kvm2", sim.Cut)
		if l.resumeWork(); l.runningByHost()["kvm1"] != 1 {
			t.Errorf("it was cut off\n%s", l.dump())
		}
	})
}
