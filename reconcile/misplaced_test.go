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
			f := newFleet(t, 3, shared)
			var once sync.Once
			f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if step == "look" && when == operation.Before && len(op.Tried) > 0 {
					once.Do(func() {
						f.world.SetCondition("kvm1", sim.Cut)
						time.AfterFunc(50*time.Second, func() { f.world.SetCondition("kvm1", sim.Up) })
					})
				}
			}
			f.startController()
			defer f.kill()
			f.setMode(2, spec.ModeDrain)
			f.setMode(3, spec.ModeDrain)
			f.wantInstances(1)
			f.apply()
			f.setMode(2, spec.ModeActive)
			f.setMode(3, spec.ModeActive)
			f.setMode(1, spec.ModeDrain)
			f.world.Inject(sim.Fault{
				Kind: sim.Late, Method: "Migrate", Host: "kvm1", After: 30 * time.Second, Times: 2,
			})
			f.approve()
			time.Sleep(10 * time.Minute)
			f.heal()
			time.Sleep(5 * time.Minute)
			f.setMode(1, spec.ModeDrain)
			f.apply()
			f.checkPlanEmpty()
			for a, in := range f.rec.State().Instances.All() {
				if in.Phase != state.Active {
					t.Errorf("%s is %s: %s", a, in.Phase, in.Why)
				}
			}
			if on := f.runningByHost(); on["kvm1"] != 0 || f.runningTotal() != 1 {
				t.Errorf("guests run on %v\n%s", on, f.dump())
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
	f := newFleet(t, 3, shared)
	var once sync.Once
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.To == "host.kvm3" && op.Action == state.Migrate && step == "look" && when == operation.Before {
			once.Do(func() { time.Sleep(35 * time.Minute) }) // virtual: the first one takes effect
		}
	}
	f.startController()
	defer f.kill()
	f.abandonMigration(sim.Fault{Kind: sim.Late, After: 30 * time.Minute, Times: 9})
	in, _ := f.vm(0)
	f.edit(1, in.UUID)
	f.apply()
	if now, _ := f.vm(0); now.Generation == in.Generation {
		t.Fatal("it was not defined again: the test tests nothing")
	}
	if another {
		f.setMode(2, spec.ModeDrain)
		f.setMode(3, spec.ModeActive)
		f.setMode(1, spec.ModeDrain)
		f.approve()
	}
	time.Sleep(50 * time.Minute)
	f.heal()
	if err := f.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	f.setMode(2, spec.ModeDrain)
	f.apply()
	f.checkPlanEmpty()
	if in, host := f.vm(0); in.Phase != state.Active || host == 2 || f.runningTotal() != 1 {
		t.Errorf("%s on kvm%d, want it active elsewhere: %s\n%s", in.Phase, host, in.Why, f.dump())
	}
}

// edit changes the definition of a guest by hand, as with virsh edit.
func (f *fleet) edit(host int, uuid string) {
	f.t.Helper()
	for _, d := range f.world.Truth().Domains {
		if d.UUID != uuid || d.Host != fmt.Sprintf("kvm%d", host) {
			continue
		}
		d.Definition.MemoryMiB -= 64
		if err := f.openHost(host).DefineDomain(f.t.Context(), d.Definition); err != nil {
			f.t.Fatal(err)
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
	f := newFleet(t, 2, shared)
	var once sync.Once
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == state.Terminate && step == at && when == operation.Before {
			once.Do(func() { time.Sleep(35 * time.Minute) }) // virtual: the migration takes effect
		}
	}
	f.startController()
	defer f.kill()
	f.abandonMigration(sim.Fault{Kind: sim.Late, After: 30 * time.Minute, Times: 9})
	f.wantInstances(0)
	f.apply()
	if in := f.rec.State().Instances.Len(); in != f.runningTotal() {
		t.Fatalf("%d instances are recorded, %d guests run\n%s", in, f.runningTotal(), f.dump())
	}
	if err := f.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	f.apply()
	f.checkPlanEmpty()
	if f.runningTotal() != 0 {
		t.Errorf("%d guests run, want none\n%s", f.runningTotal(), f.dump())
	}
}

// TestColdMoveUndoneTooLate kills the controller after a cold migration undefines the source but before that is
// recorded. The destination refuses the next controller once, but the guest has arrived and is recorded there.
func TestColdMoveUndoneTooLate(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared)
			f.startController()
			f.setMode(2, spec.ModeDrain)
			f.wantInstances(1)
			f.apply()
			f.setPower(spec.Stopped)
			f.apply()
			in, _ := f.vm(0)
			reached := make(chan struct{})
			f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				if step == "moved" && when == operation.Before {
					if err := f.openHost(1).UndefineDomain(t.Context(), in.UUID); err != nil {
						t.Error(err)
					}
					f.stop()
					close(reached)
				}
			}
			f.kill()
			f.startController()
			f.setMode(2, spec.ModeActive)
			f.setMode(1, spec.ModeDrain)
			f.approve()
			<-reached
			f.kill()
			f.opts.Trace = nil
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SetClaim", Host: "kvm2", Times: 1})
			f.startController()
			defer f.kill()
			f.apply()
			time.Sleep(10 * time.Minute)
			f.apply()
			f.checkPlanEmpty()
			f.checkDisksKept()
			if in, host := f.vm(0); in.Phase != state.Active || host != 2 {
				t.Errorf("%s on kvm%d, want it active on kvm2\n%s", in.Phase, host, f.dump())
			}
		})
	}
}

// TestTerminateBesideADeadHost: if the destination of a guest's abandoned migration is dead, the guest isn't terminated
// until that host is declared off.
func TestTerminateBesideADeadHost(t *testing.T) {
	for name, say := range map[string]func(f *fleet){
		"fenced": func(f *fleet) {
			f.setMode(2, spec.ModeFenced)
			f.approve()
		},
		"gone": func(f *fleet) { f.declareHostGone("host.kvm2") },
		"gone from the spec": func(f *fleet) {
			f.spec.Hosts = f.spec.Hosts[:1]
			f.approve()
			time.Sleep(10 * time.Minute) // virtual
			if op := f.lastOperation(state.Terminate); op.Phase.Final() {
				f.t.Fatalf("it is %s while it may run on kvm2", op.Phase)
			}
			f.declareHostGone("host.kvm2")
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { terminateWithDeadHost(t, say) }) })
	}
}

func terminateWithDeadHost(t *testing.T, say func(*fleet)) {
	f := newFleet(t, 2, true)
	f.startController()
	defer f.kill()
	f.abandonMigration(sim.Fault{Kind: sim.Fail})
	f.world.SetCondition("kvm2", sim.Cut)
	f.wantInstances(0)
	f.apply()
	time.Sleep(10 * time.Minute)
	if got := f.lastOperation(state.Terminate).Phase; got.Final() {
		t.Fatalf("it is %s while it may run on kvm2", got)
	}
	say(f)
	time.Sleep(10 * time.Minute)
	if got := f.lastOperation(state.Terminate); got.Phase != state.Done || f.rec.State().Instances.Len() != 0 ||
		f.runningTotal() != 0 {
		t.Errorf("it is %s: %s\n%s", got.Phase, got.Error, f.dump())
	}
	f.apply()
	if p := f.plan(); !p.Empty() {
		t.Errorf("something waits for the dead host still: %+v\n%s", p.Operations, f.dump())
	}
}

// abandonMigration puts a guest on kvm1 and makes its migration to kvm2 fail with the given fault.
func (f *fleet) abandonMigration(how sim.Fault) {
	f.t.Helper()
	for n := range f.spec.Hosts[1:] {
		f.setMode(n+2, spec.ModeDrain)
	}
	f.wantInstances(1)
	f.apply()
	f.failMigration(how)
}

// failMigration drains kvm1 to kvm2 with the given fault, and then withdraws the drain.
func (f *fleet) failMigration(how sim.Fault) {
	f.t.Helper()
	how.Method, how.Host = "Migrate", "kvm1"
	f.world.Inject(how)
	f.setMode(1, spec.ModeDrain)
	f.setMode(2, spec.ModeActive)
	f.apply()
	f.world.ClearFaults("*")
	f.setMode(1, spec.ModeActive)
}

// TestTerminateBesideAnyDeadHost: a dead host doesn't block a terminate if it is only a former host, or the destination
// of a migration that never started.
func TestTerminateBesideAnyDeadHost(t *testing.T) {
	for name, before := range map[string]func(f *fleet){
		"it was there": func(f *fleet) { f.apply() },
		"it never set out": func(f *fleet) {
			f.withdrawn()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				defer func() { f.kill() }()
				f.setMode(2, spec.ModeDrain)
				f.wantInstances(1)
				f.apply()
				f.setMode(2, spec.ModeActive)
				f.setMode(1, spec.ModeDrain)
				before(f)
				f.setMode(1, spec.ModeActive)
				f.setMode(2, spec.ModeDrain)
				f.apply()
				f.world.SetCondition("kvm2", sim.Cut)
				f.wantInstances(0)
				f.apply()
				if st := f.rec.State(); st.Instances.Len() != 0 || f.runningTotal() != 0 {
					t.Errorf("%d instances, %d guests\n%s", st.Instances.Len(), f.runningTotal(), f.dump())
				}
			})
		})
	}
}

// TestMovedByHandAfterAMigration: a guest is moved by hand to the destination of a recent migration. This isn't
// mistaken for the migration's late effect, whatever operations preceded it. Later operations can make it ambiguous;
// see planner.MigratedLate.
func TestMovedByHandAfterAMigration(t *testing.T) {
	for _, redefined := range []bool{true, false} {
		t.Run(fmt.Sprintf("redefined before=%t", redefined), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer f.kill()
				f.setMode(2, spec.ModeDrain)
				f.setMode(3, spec.ModeDrain)
				f.wantInstances(1)
				f.apply()
				if redefined {
					in, _ := f.vm(0)
					f.edit(1, in.UUID)
					f.apply()
				}
				failedMove(f)
				in, _ := f.vm(0)
				f.migrateByHand(in, 1, 2)
				refusesToAdopt(f)
			})
		})
	}
}

// failedMove lets a migration from kvm1 to kvm2 fail.
func failedMove(f *fleet) {
	f.t.Helper()
	f.failMigration(sim.Fault{Kind: sim.Fail})
	f.apply()
	if _, host := f.vm(0); host != 1 {
		f.t.Fatalf("it went: the test tests nothing\n%s", f.dump())
	}
}

// refusesToAdopt fails the test if housekeeping records a guest on another host.
func refusesToAdopt(f *fleet) {
	f.t.Helper()
	if err := f.c.Housekeeping(f.t.Context()); err != nil {
		f.t.Error(err)
	}
	if _, host := f.vm(0); host != 1 {
		f.t.Errorf("it was recorded on kvm%d unasked\n%s", host, f.dump())
	}
}

// TestDoubtfulIsNotAdopted: a domain that a late migration seems to have delivered, with a lower generation than the
// record's, isn't adopted if another host also has it or is unreachable.
func TestDoubtfulIsNotAdopted(t *testing.T) {
	for _, doubt := range []string{"none", "another has it", "one is silent"} {
		t.Run(doubt, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer f.kill()
				f.setMode(2, spec.ModeDrain)
				f.setMode(3, spec.ModeDrain)
				f.wantInstances(1)
				f.apply()
				failedMove(f)
				time.Sleep(time.Minute)
				in, _ := f.vm(0)
				f.edit(1, in.UUID)
				f.apply() // that raises the record's generation
				in, _ = f.vm(0)
				switch doubt {
				case "another has it":
					for _, d := range f.world.Truth().Domains {
						if err := f.openHost(3).DefineDomain(t.Context(), d.Definition); err != nil {
							t.Fatal(err)
						}
					}
				case "one is silent":
					f.world.SetCondition("kvm3", sim.Cut)
				}
				f.migrateByHand(in, 1, 2)
				if doubt != "none" {
					refusesToAdopt(f)
					return
				}
				if err := f.c.Housekeeping(t.Context()); err != nil {
					t.Error(err)
				}
				if _, host := f.vm(0); host != 2 {
					t.Errorf("it isn't recorded where it is\n%s", f.dump())
				}
			})
		})
	}
}

// A domain may be missing because an abandoned migration has moved it, with its disks, to a host that is silent now.
func TestMissingDomainWaitsForAnAbandonedDestination(t *testing.T) {
	for _, planned := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.abandonMigration(sim.Fault{Kind: sim.Fail})
			f.loseDomains()
			silence := func() { f.world.SetCondition("kvm2", sim.Cut) }
			if planned {
				f.approveThen(silence)
			} else if silence(); !strings.Contains(fmt.Sprint(f.plan().Warnings), "may be on kvm2") {
				t.Errorf("the plan: %+v", f.plan())
			}
			time.Sleep(10 * time.Minute)
			if f.runningTotal() > 0 {
				t.Errorf("planned=%t: it runs on what may be its old disks\n%s", planned, f.dump())
			}
			f.world.SetCondition("kvm2", sim.Up)
			time.Sleep(10 * time.Minute)
			f.apply()
			if f.runningByHost()["kvm1"] != 1 {
				t.Errorf("planned=%t: it isn't restored\n%s", planned, f.dump())
			}
		})
	}
}

// A definition that reached the destination of an abandoned migration late has the higher generation, and no disks.
func TestTakeoverIgnoresALateDefinition(t *testing.T) {
	for _, source := range []sim.Condition{sim.Up, sim.Cut, "without the domain"} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.abandonMigration(sim.Fault{Kind: sim.Fail})
			in, _ := f.vm(0)
			f.must(f.openHost(1).DestroyDomain(t.Context(), in.UUID))
			late, moved := f.definitionOf(in.UUID), *in
			moved.Host, moved.Generation = "host.kvm2", in.Generation+1
			var err error
			late.Stamp, err = operation.Stamp(f.rec.State(), &moved, "test")
			f.must(err)
			f.must(f.openHost(2).DefineDomain(t.Context(), late))
			if source == "without the domain" {
				f.must(f.openHost(1).UndefineDomain(t.Context(), in.UUID))
			} else {
				f.world.SetCondition("kvm1", source)
			}
			_ = f.c.Takeover(t.Context(), &f.spec, nil, "test") // It fails for a silent host.
			f.world.SetCondition("kvm1", sim.Up)
			f.must(f.c.Takeover(t.Context(), &f.spec, nil, "test"))
			f.apply()
			f.passDays(1)
			f.checkPlanEmpty()
			if f.runningByHost()["kvm1"] != 1 {
				t.Errorf("%s: guests run on %v\n%s", source, f.runningByHost(), f.dump())
			}
		})
	}
}

func TestResumedRestoreKeepsItsGuestRunning(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.abandonMigration(sim.Fault{Kind: sim.Fail})
		f.loseDomains()
		f.interruptBefore("verify")
		f.world.SetCondition("kvm2", sim.Cut)
		if f.resumeWork(); f.runningByHost()["kvm1"] != 1 {
			t.Errorf("it was cut off\n%s", f.dump())
		}
	})
}
