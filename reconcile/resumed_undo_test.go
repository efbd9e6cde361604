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
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.interruptColdMigration(spec.Running, "clean")
		f.removeAtBothEnds(in)
		f.world.SetCondition("kvm1", sim.Down)
		f.resumeWork()
		f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		time.Sleep(time.Hour)
		if !f.lastOperation(state.Migrate).Phase.Final() || f.runningTotal() > 0 {
			t.Errorf("the migration is open, or has started the guest\n%s", f.dump())
		}
	})
}

// The guest has arrived unseen on a host that is then wiped. The dead source can't tell that it has left.
func TestGuestOfAWipedDestinationIsFrozenBesideAFencedSource(t *testing.T) {
	for name, freezesFirst := range map[string]bool{"frozen first": true, "fenced first": false} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.kill()
				f.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
				f.startController()
				f.wantInstances(1)
				f.apply()
				f.setMode(1, spec.ModeDrain)
				f.approve()
				time.Sleep(time.Minute)
				f.kill()
				time.Sleep(time.Hour)
				f.world.Wipe("kvm2")
				if freezesFirst {
					f.resumeWork()
					f.kill()
				}
				f.world.SetCondition("kvm1", sim.Down)
				f.startController()
				f.must(f.c.Fence(t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
				time.Sleep(time.Hour)
				if f.only().Phase != state.Frozen {
					t.Fatalf("the guest isn't frozen\n%s", f.dump())
				}
				f.resolve(f.only().Address, "kvm1")
				if in := f.only(); in.Phase != state.Active || in.Host != "host.kvm1" {
					t.Errorf("the operator's choice has no effect\n%s", f.dump())
				}
			})
		})
	}
}

// An undo moves the unchanged copies of a fenced source to the trash. That source may be back after a crash.
func TestGuestDoesNotMoveOntoACopyInTheTrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.interruptColdMigration(spec.Stopped, "define")
		op := f.lastOperation(state.Migrate)
		j, err := journal.Open(f.rec.State(), *op)
		f.must(err)
		file := j.Files()[slices.IndexFunc(j.Files(), func(file journal.File) bool { return file.Latest && file.HoldsData() })]
		f.must(commit.One(t.Context(), f.rec, state.Command{TrashFile: &state.TrashFile{
			Operation: op.ID, Epoch: op.Epoch, Host: op.To, Pool: file.Ref.RecordedPool(), Disk: file.Disk,
		}}))
		f.resumeWork()
		if now := f.only(); now.Host != op.To || now.Disks[file.Of].Path == file.Disk.Path {
			t.Errorf("it is on %s with %s, and the trash has %v", now.Host, now.Disks[file.Of].Path, f.trashedFiles())
		}
		f.checkGuestSees(in.Address, want)
	})
}

func TestLateDeletionOfAnUndoMissesTheNewVolume(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.kill()
		f.startWithHook("undo make", operation.Before, func() { f.stop() })
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Times: 1})
		f.volumes(1024, 0)
		f.approve()
		time.Sleep(time.Minute)
		f.kill()
		doomed := f.lastOperation(state.CreateVolume).Volume
		f.resumeWork()
		f.apply()
		_ = f.openHost(1).DeleteVolume(t.Context(), disk.HostPool(doomed.Pool), disk.NameOf(doomed.Path))
		v, _ := f.rec.State().Volumes.Get(string(doomed.Address))
		if _, err := f.world.ReadFile("kvm1", v.Path); err != nil {
			t.Errorf("the volume's file: %v", err)
		}
	})
}

func TestUndoCommitsThatAGuestHasLanded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(time.Minute)
		f.kill()
		op := f.lastOperation(state.Migrate)
		f.must(commit.One(t.Context(), f.rec, state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
		}))
		time.Sleep(time.Hour)
		f.resumeWork()
		if op = f.lastOperation(state.Migrate); f.only().Host != op.To || !slices.Contains(op.Steps, "landed") {
			t.Errorf("it is on %s after the steps %q", f.only().Host, op.Steps)
		}
	})
}

func TestOneLostAnswerDoesNotLetACancellationUndoTooMuch(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.stoppedGuest()
		f.kill()
		f.startWithHook("astray", operation.Before, func() {
			f.cancelOpen()
			f.c.AbortOperation(f.lastOperation(state.Shelve).ID)
			f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "GetDomain", Times: 1})
		})
		f.setPower(spec.Shelved)
		f.approve()
		time.Sleep(time.Hour)
		if op := f.lastOperation(state.Shelve); op.Phase != state.Done {
			t.Errorf("its domain is gone, and the shelve is %s: %s", op.Phase, op.Error)
		}
	})
}

func TestUndoKeepsTheCopyWhileItsOriginalCannotBeRead(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.interruptColdMigration(spec.Stopped, state.StepMoved)
		d, err := f.openHost(2).GetDomain(t.Context(), in.UUID)
		f.must(err)
		broken := &hypervisor.PoolError{Fault: hypervisor.PoolBroken}
		for _, method := range []string{"StatFiles", "GetVolume"} {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method, Err: broken})
		}
		f.resumeWork()
		if got, err := f.world.ReadFile("kvm2", d.Disks[0]); got != want {
			t.Errorf("the copy has %v (%v), want %v", got, err, want)
		}
		f.checkFrozen("novaplan resolve")
		f.resolve(in.Address, "kvm2")
		f.checkGuestSees(in.Address, want)
	})
}
