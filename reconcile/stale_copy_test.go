package reconcile_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These tests ask whether the copy of a stopped guest's disk or its original is the one to keep.

// stoppedGuest returns a guest on kvm1 that is off, and what it has written.
func (l *lab) stoppedGuest() (*state.Instance, sim.Data) {
	l.spec.Pools = append(l.spec.Pools, spec.Pool{Address: "pool.b", Name: "b", Type: spec.PoolDir, Path: "/srv/b"})
	l.wantInstances(1)
	l.setPower(spec.Stopped)
	l.applyOnFirst()
	in, _ := l.vm(0)
	return in, l.workAndStop(in, 7)
}

func (l *lab) workAndStop(in *state.Instance, value uint32) sim.Data {
	time.Sleep(time.Second)
	data := l.workByHand("kvm1", in.UUID, value)
	l.must(l.openHost(1).DestroyDomain(l.t.Context(), in.UUID))
	return data
}

// startWithHook starts a controller that calls hook the first time that it gets to a point.
func (l *lab) startWithHook(at string, point operation.TracePoint, hook func()) {
	var called atomic.Bool
	l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if step == at && when == point && !called.Swap(true) {
			hook()
		}
	}
	l.startController()
}

// revokeWhileLeaving leaves a cold migration to be undone whose call to undefine the source has met a fault. No
// controller runs afterwards.
func (l *lab) revokeWhileLeaving(in *state.Instance, fault sim.FaultKind) {
	l.kill()
	l.startWithHook(state.StepMoved, operation.Before, func() {
		l.world.Inject(sim.Fault{Kind: fault, Method: "UndefineDomain", Times: 1})
		time.AfterFunc(150*time.Millisecond, func() { l.world.SetCondition("kvm1", sim.Cut) })
	})
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
	l.approve()
	time.Sleep(10 * time.Minute)
	if l.lastOperation(state.Migrate).Phase != state.Revoking {
		l.t.Fatalf("it isn't being undone\n%s", l.dump())
	}
	l.kill()
	l.world.SetCondition("kvm1", sim.Up)
}

// Once the source's disks are deleted, they must not be taken for ones that have changed since they were copied.
func TestColdMigrationThatIsFinishedLateSurvivesACrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.stoppedGuest()
		l.revokeWhileLeaving(in, sim.Lose)
		l.startWithHook("clean", operation.After, func() { l.stop() })
		time.Sleep(time.Hour)
		l.kill()
		l.resumeWork()
		l.checkGuestSees(in.Address, want)
	})
}

func TestGuestThatIsStartedWhileItsMigrationIsFinishedLate(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.stoppedGuest()
		l.revokeWhileLeaving(in, sim.Drop)
		l.startWithHook("was-on", operation.Before, func() { want = l.workByHand("kvm1", in.UUID, 8) })
		time.Sleep(time.Hour)
		synctest.Wait() // A sleep doesn't order the hook's write before this read.
		l.checkGuestSees(in.Address, want)
	})
}

func TestGuestThatRunsBrieflyWhileItChangesPoolsKeepsItsWrites(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.stoppedGuest()
		l.kill()
		l.startWithHook("switch", operation.Before, func() { want = l.workAndStop(in, 8) })
		l.spec.Instances[0].Pool = "pool.b"
		l.apply()
		l.checkGuestSees(in.Address, want)
	})
}

func TestLateSwitchToAnOutdatedCopyFreezesTheGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.kill()
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "RepointDisks", After: time.Hour, Times: 1})
		l.startWithHook("switch", operation.Before, func() { time.AfterFunc(150*time.Millisecond, l.stop) })
		l.spec.Instances[0].Pool = "pool.b"
		l.approve()
		time.Sleep(10 * time.Minute)
		l.kill()
		want := l.workAndStop(in, 8)
		time.Sleep(time.Hour)
		l.resumeWork()
		if now, _ := l.vm(0); !strings.Contains(now.Why, "after it was copied") {
			t.Fatalf("it isn't frozen\n%s", l.dump())
		}
		back := hypervisor.DiskRename{From: l.definitionOf(in.UUID).Disks[0].Path, To: in.Disks[0].Path}
		l.must(l.openHost(1).RepointDisks(t.Context(), in.UUID, []hypervisor.DiskRename{back}))
		time.Sleep(time.Hour)
		l.checkGuestSees(in.Address, want)
	})
}

// Neither host has a definition while the disks are copied again.
func TestColdMigrationThatCopiesAgainSurvivesACrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.revokeWhileLeaving(in, sim.Drop)
		want := l.workAndStop(in, 8)
		l.must(l.openHost(1).UndefineDomain(t.Context(), in.UUID)) // The call arrives after all.
		l.startWithHook("copy", operation.After, func() { l.stop() })
		time.Sleep(time.Hour)
		l.kill()
		l.resumeWork()
		l.apply()
		l.checkGuestSees(in.Address, want)
		l.checkPlanEmpty()
	})
}

func TestOldDefinitionOfAGuestThatWasGivenBackIsNotAdopted(t *testing.T) {
	for said, hideGuest := range map[string]func(*lab, string){
		"a guest that is on kvm2": func(l *lab, _ string) { l.world.SetCondition("kvm2", sim.Down) },
		"is in the trash":         func(l *lab, id string) { l.must(l.openHost(2).UndefineDomain(l.t.Context(), id)) },
	} {
		inLab(t, func(t *testing.T, l *lab) {
			def := strangerWithOneDisk()
			l.wantAdopted(def)
			blocks, old := l.spec.Instances, l.domainOf(def).Definition
			l.apply()
			l.setPower(spec.Stopped)
			l.apply()
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true})
			l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
			l.apply()
			l.must(l.openHost(1).DefineDomain(t.Context(), old))
			hideGuest(l, def.UUID)
			l.spec.Instances, l.spec.Removed = blocks, nil
			if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), said) {
				t.Errorf("%d operations, and the errors %v lack %q", len(p.Operations), p.Errors, said)
			}
			l.workByHand("kvm1", def.UUID, 7)
			l.setPower(spec.Running)
			if p := l.plan(); len(p.Operations) != 1 {
				t.Errorf("it isn't adopted once it runs: %v", p.Errors)
			}
		})
	}
}

// A migration gives each host that it tries the same generation, and the first may get its definition late.
func TestTakeoverOfAFrozenGuestIgnoresADefinitionWithoutDisks(t *testing.T) {
	for _, recorded := range []sim.Condition{sim.Up, sim.Cut, "without the domain"} {
		inLab(t, func(t *testing.T, l *lab) {
			in, want := l.stoppedGuest()
			late, tried := l.definitionOf(in.UUID), *in
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
			tried.Generation++
			var err error
			late.Stamp, err = operation.Stamp(l.rec.State(), &tried, "test")
			l.must(err)
			l.must(l.openHost(1).DefineDomain(t.Context(), late))
			_, err = l.rec.Propose(t.Context(), state.Command{Freeze: &state.Freeze{Instance: in.Address, Why: "test"}})
			l.must(err)
			if recorded == "without the domain" {
				l.must(l.openHost(2).UndefineDomain(t.Context(), in.UUID))
			} else {
				l.world.SetCondition("kvm2", recorded)
			}
			_ = l.c.Takeover(t.Context(), &l.spec, nil, "test") // It fails for a silent host.
			l.world.SetCondition("kvm2", sim.Up)
			l.must(l.c.Takeover(t.Context(), &l.spec, nil, "test"))
			l.apply()
			l.passDays(1)
			l.checkGuestSees(in.Address, want)
			l.checkPlanEmpty()
		})
	}
}

// The definition of an earlier attempt reaches the destination after the source's has gone. Its files were deleted.
func TestColdMigrationReplacesALateDefinition(t *testing.T) {
	for _, takesOver := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			in, want := l.stoppedGuest()
			l.revokeWhileLeaving(in, sim.Lose)
			late, earlier := l.definitionOf(in.UUID), *in
			earlier.Generation++
			late.Disks[0].Path = in.Disks[0].Path
			var err error
			late.Stamp, err = operation.Stamp(l.rec.State(), &earlier, "test")
			l.must(err)
			l.must(l.openHost(2).DefineDomain(t.Context(), late))
			heal := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain"})
			if l.resumeWork(); takesOver {
				_ = l.c.Takeover(t.Context(), &l.spec, nil, "test") // It says that it leaves the guest alone.
			}
			heal()
			time.Sleep(time.Hour)
			l.checkGuestSees(in.Address, want)
		})
	}
}
