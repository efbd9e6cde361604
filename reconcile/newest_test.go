package reconcile_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These tests check that each decision about a guest's two copies is put to package newest, with the right facts.

func TestCopyOutlivesItsMissingSource(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.interruptColdMigration(spec.Stopped, state.StepMoved)
		f.must(f.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), disk.NameOf(in.Disks[0].Path)))
		f.resumeWork()
		f.checkFrozen("a disk missing")
		d, err := f.openHost(2).GetDomain(t.Context(), in.UUID)
		f.must(err)
		if got, err := f.world.ReadFile("kvm2", d.Disks[0]); got != want {
			t.Errorf("the copy has %v (%v), want %v", got, err, want)
		}
	})
}

func TestGuestOnItsCopySurvivesTheFencingOfItsSource(t *testing.T) {
	for _, cold := range []bool{true, false} {
		t.Run(fmt.Sprint("cold=", cold), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.applyOnFirst()
				in := f.only()
				ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})(f)
				f.interruptBefore(state.StepMoved)
				want := f.workByHand("kvm2", in.UUID, 8)
				f.world.SetCondition("kvm1", sim.Down)
				f.resumeWork()
				f.setMode(1, spec.ModeFenced)
				f.approve()
				time.Sleep(30 * time.Minute)
				if op := f.lastOperation(state.Migrate); op.Phase != state.Done {
					t.Fatalf("it is %s: %s", op.Phase, op.Error)
				}
				f.checkGuestSees(in.Address, want)
			})
		})
	}
}

func TestUndoSeesWritesInAnOverlayOfTheCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.interruptColdMigration(spec.Stopped, state.StepMoved)
		_, err := f.world.SnapshotDisks("kvm2", in.UUID, "nightly")
		f.must(err)
		want := f.workByHand("kvm2", in.UUID, 8)
		f.must(f.openHost(2).DestroyDomain(t.Context(), in.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Times: 1})
		f.resumeWork()
		f.checkGuestSees(in.Address, want)
	})
}

func TestTakeoverDoesNotAcceptAnOutdatedCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _, _ := f.workAtSourceAfterMove()
		f.must(f.openHost(1).UndefineDomain(t.Context(), in.UUID))
		if err := f.c.Takeover(t.Context(), nil, nil, "test"); err == nil {
			t.Error("the takeover chose a disk")
		}
		f.checkFrozen("was written after it was copied")
	})
}

func TestLiveMigrationKeepsLaterWritesAtItsSource(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, arrive := f.only(), f.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address})(f)
		f.interruptBefore("clean")
		f.must(f.openHost(2).DestroyDomain(t.Context(), in.UUID))
		arrive()
		want := f.workAndStop(in, 8)
		f.resumeWork()
		f.checkFrozen("may have been written")
		f.must(f.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(30 * time.Minute)
		if !f.isInTrash(want) {
			t.Errorf("the writes at the source are not in the trash, which has %v", f.trashedFiles())
		}
	})
}

func TestGuestThatIsSuspendedAtItsSourceIsNotStartedOnItsSharedDisk(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, arrive := f.only(), f.delayDefinition()
		f.kill()
		f.startWithHook("start", operation.Before, func() {
			arrive()
			f.workByHand("kvm1", in.UUID, 8)
			f.must(f.openHost(1).SaveDomain(f.t.Context(), in.UUID))
		})
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
		f.checkFrozen("is suspended")
	})
}
