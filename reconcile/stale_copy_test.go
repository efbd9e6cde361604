package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These tests ask whether the copy of a stopped guest's disk or its original is the one to keep.

// Once the source's disks are deleted, they must not be taken for ones that have changed since they were copied.
func TestColdMigrationThatIsFinishedLateSurvivesACrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.stoppedGuest()
		f.revokeWhileLeaving(in, sim.Lose)
		f.startWithHook("clean", operation.After, func() { f.stop() })
		time.Sleep(time.Hour)
		f.kill()
		f.resumeWork()
		f.checkGuestSees(in.Address, want)
	})
}

func TestGuestThatIsStartedWhileItsMigrationIsFinishedLate(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.stoppedGuest()
		f.revokeWhileLeaving(in, sim.Drop)
		f.startWithHook("was-on", operation.Before, func() { want = f.workByHand("kvm1", in.UUID, 8) })
		time.Sleep(time.Hour)
		synctest.Wait() // A sleep doesn't order the hook's write before this read.
		f.checkGuestSees(in.Address, want)
	})
}

func TestGuestThatRunsBrieflyWhileItChangesPoolsKeepsItsWrites(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.stoppedGuest()
		f.kill()
		f.startWithHook("switch", operation.Before, func() { want = f.workAndStop(in, 8) })
		f.spec.Instances[0].Pool = "pool.b"
		f.apply()
		f.checkGuestSees(in.Address, want)
	})
}

func TestLateSwitchToAnOutdatedCopyFreezesTheGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.kill()
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "RepointDisks", After: time.Hour, Times: 1})
		f.startWithHook("switch", operation.Before, func() { time.AfterFunc(150*time.Millisecond, f.stop) })
		f.spec.Instances[0].Pool = "pool.b"
		f.approve()
		time.Sleep(10 * time.Minute)
		f.kill()
		want := f.workAndStop(in, 8)
		time.Sleep(time.Hour)
		f.resumeWork()
		if now, _ := f.vm(0); !strings.Contains(now.Why, "after it was copied") {
			t.Fatalf("it isn't frozen\n%s", f.dump())
		}
		back := hypervisor.DiskRename{From: f.definitionOf(in.UUID).Disks[0].Path, To: in.Disks[0].Path}
		f.must(f.openHost(1).RepointDisks(t.Context(), in.UUID, []hypervisor.DiskRename{back}))
		time.Sleep(time.Hour)
		f.checkGuestSees(in.Address, want)
	})
}

// Neither host has a definition while the disks are copied again.
func TestColdMigrationThatCopiesAgainSurvivesACrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.revokeWhileLeaving(in, sim.Drop)
		want := f.workAndStop(in, 8)
		f.must(f.openHost(1).UndefineDomain(t.Context(), in.UUID)) // The call arrives after all.
		f.startWithHook("copy", operation.After, func() { f.stop() })
		time.Sleep(time.Hour)
		f.kill()
		f.resumeWork()
		f.apply()
		f.checkGuestSees(in.Address, want)
		f.checkPlanEmpty()
	})
}

func TestOldDefinitionOfAGuestThatWasGivenBackIsNotAdopted(t *testing.T) {
	for said, hideGuest := range map[string]func(*fleet, string){
		"a guest that is on kvm2": func(f *fleet, _ string) { f.world.SetCondition("kvm2", sim.Down) },
		"is in the trash":         func(f *fleet, id string) { f.must(f.openHost(2).UndefineDomain(f.t.Context(), id)) },
	} {
		inFleet(t, func(t *testing.T, f *fleet) {
			def := strangerWithOneDisk()
			f.wantAdopted(def)
			blocks, old := f.spec.Instances, f.domainOf(def).Definition
			f.apply()
			f.setPower(spec.Stopped)
			f.apply()
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true})
			f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
			f.apply()
			f.must(f.openHost(1).DefineDomain(t.Context(), old))
			hideGuest(f, def.UUID)
			f.spec.Instances, f.spec.Removed = blocks, nil
			if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), said) {
				t.Errorf("%d operations, and the errors %v lack %q", len(p.Operations), p.Errors, said)
			}
			f.workByHand("kvm1", def.UUID, 7)
			f.setPower(spec.Running)
			if p := f.plan(); len(p.Operations) != 1 {
				t.Errorf("it isn't adopted once it runs: %v", p.Errors)
			}
		})
	}
}

// Otherwise plans would advise a takeover, which would start the guest on its old disks.
func TestDeadHostsDefinitionOfAGuestThatWasGivenBackIsRemoved(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer f.kill()
		backedUpOnFirst("adopted")(f)
		loseAndRestore(f)
		f.apply()
		in := f.only()
		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: in.Address.Block()}}
		f.apply()
		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		if _, err := f.openHost(1).GetDomain(t.Context(), in.UUID); err == nil || len(f.plan().Errors) > 0 {
			t.Errorf("kvm1 has the domain: %t; the plan says %v", err == nil, f.plan().Errors)
		}
	})
}

// A migration gives each host that it tries the same generation, and the first may get its definition late.
func TestTakeoverOfAFrozenGuestIgnoresADefinitionWithoutDisks(t *testing.T) {
	for _, recorded := range []sim.Condition{sim.Up, sim.Cut, "without the domain"} {
		inFleet(t, func(t *testing.T, f *fleet) {
			in, want := f.stoppedGuest()
			late, tried := f.definitionOf(in.UUID), *in
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
			tried.Generation++
			var err error
			late.Stamp, err = operation.Stamp(f.rec.State(), &tried, "test")
			f.must(err)
			f.must(f.openHost(1).DefineDomain(t.Context(), late))
			_, err = f.rec.Propose(t.Context(), state.Command{Freeze: &state.Freeze{Instance: in.Address, Why: "test"}})
			f.must(err)
			if recorded == "without the domain" {
				f.must(f.openHost(2).UndefineDomain(t.Context(), in.UUID))
			} else {
				f.world.SetCondition("kvm2", recorded)
			}
			_ = f.c.Takeover(t.Context(), &f.spec, nil, "test") // It fails for a silent host.
			f.world.SetCondition("kvm2", sim.Up)
			f.must(f.c.Takeover(t.Context(), &f.spec, nil, "test"))
			f.apply()
			f.passDays(1)
			f.checkGuestSees(in.Address, want)
			f.checkPlanEmpty()
		})
	}
}

// The definition of an earlier attempt reaches the destination after the source's has gone. Its files were deleted.
func TestColdMigrationReplacesALateDefinition(t *testing.T) {
	for _, takesOver := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			in, want := f.stoppedGuest()
			f.revokeWhileLeaving(in, sim.Lose)
			late, earlier := f.definitionOf(in.UUID), *in
			earlier.Generation++
			late.Disks[0].Path = in.Disks[0].Path
			var err error
			late.Stamp, err = operation.Stamp(f.rec.State(), &earlier, "test")
			f.must(err)
			f.must(f.openHost(2).DefineDomain(t.Context(), late))
			heal := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain"})
			if f.resumeWork(); takesOver {
				_ = f.c.Takeover(t.Context(), &f.spec, nil, "test") // It says that it leaves the guest alone.
			}
			heal()
			time.Sleep(time.Hour)
			f.checkGuestSees(in.Address, want)
		})
	}
}
