package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// In these tests a controller takes up an operation whose guest or files have changed since the last committed step.

// A domain that is gone from the destination may be on a third host, also when the source is dead.
func TestVanishedGuestIsNotStartedBesideAFencedSource(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.interruptColdMigration(spec.Running, "clean")
		l.removeAtBothEnds(in)
		l.world.SetCondition("kvm1", sim.Down)
		l.resumeWork()
		l.must(l.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		time.Sleep(time.Hour)
		if !l.lastOperation(state.Migrate).Phase.Final() || l.runningTotal() > 0 {
			t.Errorf("the migration is open, or has started the guest\n%s", l.dump())
		}
	})
}

// An undo moves the unchanged copies of a fenced source to the trash. That source may be back after a crash.
func TestGuestDoesNotMoveOntoACopyInTheTrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.interruptColdMigration(spec.Stopped, "define")
		op := l.lastOperation(state.Migrate)
		j, err := journal.Open(l.rec.State(), *op)
		l.must(err)
		f := j.Files()[slices.IndexFunc(j.Files(), func(f journal.File) bool { return f.Latest && f.HoldsData() })]
		l.must(commit.One(t.Context(), l.rec, state.Command{TrashFile: &state.TrashFile{
			Operation: op.ID, Epoch: op.Epoch, Host: op.To, Pool: f.Ref.RecordedPool(), Disk: f.Disk,
		}}))
		l.resumeWork()
		if now := l.only(); now.Host != op.To || now.Disks[f.Of].Path == f.Disk.Path {
			t.Errorf("it is on %s with %s, and the trash has %v", now.Host, now.Disks[f.Of].Path, l.trashedFiles())
		}
		l.checkGuestSees(in.Address, want)
	})
}

func TestLateDeletionOfAnUndoMissesTheNewVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.kill()
		l.startWithHook("undo make", operation.Before, func() { l.stop() })
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Times: 1})
		l.volumes(1024, 0)
		l.approve()
		time.Sleep(time.Minute)
		l.kill()
		doomed := l.lastOperation(state.CreateVolume).Volume
		l.resumeWork()
		l.apply()
		_ = l.openHost(1).DeleteVolume(t.Context(), disk.HostPool(doomed.Pool), disk.NameOf(doomed.Path))
		v, _ := l.rec.State().Volumes.Get(string(doomed.Address))
		if _, err := l.world.ReadFile("kvm1", v.Path); err != nil {
			t.Errorf("the volume's file: %v", err)
		}
	})
}

func TestUndoCommitsThatAGuestHasLanded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(time.Minute)
		l.kill()
		op := l.lastOperation(state.Migrate)
		l.must(commit.One(t.Context(), l.rec, state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
		}))
		time.Sleep(time.Hour)
		l.resumeWork()
		if op = l.lastOperation(state.Migrate); l.only().Host != op.To || !slices.Contains(op.Steps, "landed") {
			t.Errorf("it is on %s after the steps %q", l.only().Host, op.Steps)
		}
	})
}

func TestOneLostAnswerDoesNotLetACancellationUndoTooMuch(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.stoppedGuest()
		l.kill()
		l.startWithHook("astray", operation.Before, func() {
			l.cancelOpen()
			l.c.AbortOperation(l.lastOperation(state.Shelve).ID)
			l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "GetDomain", Times: 1})
		})
		l.setPower(spec.Shelved)
		l.approve()
		time.Sleep(time.Hour)
		if op := l.lastOperation(state.Shelve); op.Phase != state.Done {
			t.Errorf("its domain is gone, and the shelve is %s: %s", op.Phase, op.Error)
		}
	})
}

func TestUndoKeepsTheCopyWhileItsOriginalCannotBeRead(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.interruptColdMigration(spec.Stopped, state.StepMoved)
		d, err := l.openHost(2).GetDomain(t.Context(), in.UUID)
		l.must(err)
		broken := &hypervisor.PoolError{Fault: hypervisor.PoolBroken}
		for _, method := range []string{"StatFiles", "GetVolume"} {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method, Err: broken})
		}
		l.resumeWork()
		if got, err := l.world.ReadFile("kvm2", d.Disks[0]); got != want {
			t.Errorf("the copy has %v (%v), want %v", got, err, want)
		}
		l.checkFrozen("novaplan resolve")
		l.resolve(in.Address, "kvm2")
		l.checkGuestSees(in.Address, want)
	})
}
