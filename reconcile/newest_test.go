package reconcile_test

import (
	"fmt"
	"strings"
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

func (l *lab) checkFrozen(why string) {
	l.t.Helper()
	if in := l.only(); in.Phase != state.Frozen || !strings.Contains(in.Why, why) {
		l.t.Fatalf("it is %s on %s, want it frozen with %q: %s\n%s", in.Phase, in.Host, why, in.Why, l.dump())
	}
}

func TestCopyOutlivesItsMissingSource(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.interruptColdMigration(spec.Stopped, state.StepMoved)
		l.must(l.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), disk.NameOf(in.Disks[0].Path)))
		l.resumeWork()
		l.checkFrozen("a disk missing")
		d, err := l.openHost(2).GetDomain(t.Context(), in.UUID)
		l.must(err)
		if got, err := l.world.ReadFile("kvm2", d.Disks[0]); got != want {
			t.Errorf("the copy has %v (%v), want %v", got, err, want)
		}
	})
}

func TestGuestOnItsCopySurvivesTheFencingOfItsSource(t *testing.T) {
	for _, cold := range []bool{true, false} {
		t.Run(fmt.Sprint("cold=", cold), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.applyOnFirst()
				in := l.only()
				ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})(l)
				l.interruptBefore(state.StepMoved)
				want := l.workByHand("kvm2", in.UUID, 8)
				l.world.SetCondition("kvm1", sim.Down)
				l.resumeWork()
				l.setMode(1, spec.ModeFenced)
				l.approve()
				time.Sleep(30 * time.Minute)
				if op := l.lastOperation(state.Migrate); op.Phase != state.Done {
					t.Fatalf("it is %s: %s", op.Phase, op.Error)
				}
				l.checkGuestSees(in.Address, want)
			})
		})
	}
}

func TestUndoSeesWritesInAnOverlayOfTheCopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.interruptColdMigration(spec.Stopped, state.StepMoved)
		_, err := l.world.SnapshotDisks("kvm2", in.UUID, "nightly")
		l.must(err)
		want := l.workByHand("kvm2", in.UUID, 8)
		l.must(l.openHost(2).DestroyDomain(t.Context(), in.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Times: 1})
		l.resumeWork()
		l.checkGuestSees(in.Address, want)
	})
}

func TestTakeoverDoesNotAcceptAnOutdatedCopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _, _ := l.workAtSourceAfterMove()
		l.must(l.openHost(1).UndefineDomain(t.Context(), in.UUID))
		if err := l.c.Takeover(t.Context(), nil, nil, "test"); err == nil {
			t.Error("the takeover chose a disk")
		}
		l.checkFrozen("was written after it was copied")
	})
}

func TestLiveMigrationKeepsLaterWritesAtItsSource(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, arrive := l.only(), l.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address})(l)
		l.interruptBefore("clean")
		l.must(l.openHost(2).DestroyDomain(t.Context(), in.UUID))
		arrive()
		want := l.workAndStop(in, 8)
		l.resumeWork()
		l.checkFrozen("may have been written")
		l.must(l.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(30 * time.Minute)
		if !l.isInTrash(want) {
			t.Errorf("the writes at the source are not in the trash, which has %v", l.trashedFiles())
		}
	})
}

func TestGuestThatIsSuspendedAtItsSourceIsNotStartedOnItsSharedDisk(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, arrive := l.only(), l.delayDefinition()
		l.kill()
		l.startWithHook("start", operation.Before, func() {
			arrive()
			l.workByHand("kvm1", in.UUID, 8)
			l.must(l.openHost(1).SaveDomain(l.t.Context(), in.UUID))
		})
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
		l.checkFrozen("is suspended")
	})
}
