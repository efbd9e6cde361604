package reconcile_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// copyingOperations copy the disk of stoppedGuest. The copy is complete before the step.
var copyingOperations = []struct {
	action state.Action
	step   string
	begin  func(*fleet)
}{
	{state.Migrate, "define", drainFirst},
	{state.Shelve, "verify", func(f *fleet) { f.setPower(spec.Shelved) }},
	{state.MoveDisks, "decided", func(f *fleet) { f.spec.Instances[0].Pool = "pool.b" }},
	{state.SnapshotOrBackup, "verify", ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})},
}

func (f *fleet) filesOf(action state.Action) []journal.File {
	j, err := journal.Open(f.rec.State(), *f.lastOperation(action))
	f.must(err)
	return slices.DeleteFunc(j.Files(), func(file journal.File) bool { return !file.Latest })
}

func (f *fleet) checkNoDiskInTrash(host spec.Address) {
	f.t.Helper()
	in := f.only()
	for _, d := range in.Disks {
		if in.Host != host || slices.Contains(f.trashedFiles(), d.Path) {
			f.t.Errorf("it is on %s with %s, and the trash has %v", in.Host, d.Path, f.trashedFiles())
		}
	}
}

// migrateAnHourLate lets a live migration fail and leave its files in the trash. It takes effect an hour later.
func (f *fleet) migrateAnHourLate() {
	f.kill()
	f.startWithHook("migrate", operation.Before, func() {
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: time.Hour, Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DeleteVolume"})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DropFilters"}) // It needs its filters too.
	})
	drainFirst(f)
	if f.apply(); len(f.trashedFiles()) != len(f.only().Disks) {
		f.t.Fatalf("the trash has %v\n%s", f.trashedFiles(), f.dump())
	}
	f.world.ClearFaults("kvm2")
}

// The guest moves while its termination waits, and then loses its power.
func TestTerminationKeepsTheDisksOfALateMigration(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.migrateAnHourLate()
		uuid := f.only().UUID
		time.Sleep(40 * time.Minute)
		f.kill()
		f.startWithHook("shutdown", operation.Before, func() {
			time.Sleep(25 * time.Minute)
			if err := f.world.OpenDirect("kvm2").DestroyDomain(t.Context(), uuid); err != nil {
				t.Error(err)
			}
		})
		f.wantInstances(0)
		f.apply()
		f.resolve("instance.vm[0]", "kvm2")
		f.apply()
		if trash, ok := f.rec.State().Trash.Get(uuid); !ok || trash.Host != "host.kvm2" {
			t.Errorf("the trash has %+v\n%s", trash, f.dump())
		}
	})
}

func TestLateMigrationTakesItsFilesOutOfTheTrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.applyOnFirst()
		want := f.writeAll(1)
		f.migrateAnHourLate()
		time.Sleep(2 * time.Hour)
		f.must(f.c.Housekeeping(t.Context()))
		f.checkNoDiskInTrash("host.kvm2")
		f.spec.Instances[0].Attach = nil // No domain protects the volume any more.
		f.apply()
		f.passDays(8)
		v, _ := f.rec.State().Volumes.Get(string(f.spec.Volumes[0].Address))
		if got, err := f.world.ReadFile("kvm2", v.Path); got != want[1] {
			t.Errorf("the volume has %v (%v), want %v", got, err, want[1])
		}
	})
}

func TestRevokedMigrationThatArrivesIsDone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.runningGuest()
		drainFirst(f)
		f.interruptBefore(state.StepMoved)
		op := f.lastOperation(state.Migrate)
		f.mustCommit(state.Command{Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"}})
		for _, file := range f.filesOf(state.Migrate) {
			f.mustCommit(state.Command{TrashFile: &state.TrashFile{
				Operation: op.ID, Epoch: op.Epoch, Host: op.To, Pool: file.Ref.RecordedPool(), Disk: file.Disk,
			}})
		}
		f.cancelOpen()
		f.resumeWork()
		if op = f.lastOperation(state.Migrate); op.Phase != state.Done {
			t.Errorf("it is %s: %s", op.Phase, op.Error)
		}
		f.checkNoDiskInTrash(op.To)
	})
}

//tier:race all
func TestFirstUndoKeepsTheCopyOfALostDisk(t *testing.T) {
	tier.Of(t, tier.All)
	for _, c := range copyingOperations[:3] {
		for _, loss := range []string{"missing", "unreadable"} {
			if loss == "unreadable" && c.action != state.Migrate { // A fault can't hit one pool of a host.
				continue
			}
			t.Run(fmt.Sprint(c.action, " ", loss), func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					in, want := f.stoppedGuest()
					f.kill()
					var files []journal.File
					f.startWithHook(c.step, operation.Before, func() {
						files = f.filesOf(c.action)
						if loss == "missing" {
							root := disk.NameOf(in.Disks[0].Path)
							f.must(f.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), root))
						} else {
							broken := &hypervisor.PoolError{Fault: hypervisor.PoolBroken}
							f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "StatFiles", Err: broken})
						}
						f.c.AbortOperation(f.lastOperation(c.action).ID)
					})
					c.begin(f)
					f.approve()
					time.Sleep(10 * time.Minute)
					synctest.Wait()
					if loss == "missing" {
						f.passDays(8) // The only copy outlasts the trash's retention.
					}
					file := files[slices.IndexFunc(files, journal.File.HoldsData)]
					if got, err := f.world.ReadFile(file.Ref.Host.Short(), file.Ref.Path()); got != want {
						t.Fatalf("the copy has %v (%v), want %v", got, err, want)
					}
					if !f.isInTrash(want) {
						f.checkFrozen("novaplan resolve")
					}
					if f.world.ClearFaults("kvm1"); loss == "unreadable" {
						time.Sleep(time.Hour)
						f.checkGuestSees(in.Address, want)
					}
				})
			})
		}
	}
}

func TestUndoThatHasSentADeletionStaysAnUndo(t *testing.T) {
	for _, c := range copyingOperations {
		t.Run(string(c.action), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, want := f.stoppedGuest()
				f.kill()
				f.startWithHook(c.step, operation.Before, func() {
					f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 30 * time.Minute, Times: 1})
					f.c.AbortOperation(f.lastOperation(c.action).ID)
					time.AfterFunc(100*time.Millisecond, f.stop)
				})
				c.begin(f)
				f.approve()
				time.Sleep(time.Minute)
				if f.kill(); f.lastOperation(c.action).Phase != state.Running || len(f.world.TriggeredFaults()) == 0 {
					t.Fatalf("no deletion was interrupted\n%s", f.dump())
				}
				files := f.filesOf(c.action)
				f.resumeWork()
				if op := f.lastOperation(c.action); op.Phase != state.Failed {
					_, err := f.world.ReadFile(files[0].Ref.Host.Short(), files[0].Ref.Path())
					t.Fatalf("it is %s, and its first file reads with %v", op.Phase, err)
				}
				f.checkGuestSees(in.Address, want)
				f.checkInvariants()
			})
		})
	}
}
