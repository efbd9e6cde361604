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
	begin  func(*lab)
}{
	{state.Migrate, "define", drainFirst},
	{state.Shelve, "verify", func(l *lab) { l.setPower(spec.Shelved) }},
	{state.MoveDisks, "decided", func(l *lab) { l.spec.Instances[0].Pool = "pool.b" }},
	{state.TakeSnapshot, "verify", ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})},
}

func (l *lab) filesOf(action state.Action) []journal.File {
	j, err := journal.Open(l.rec.State(), *l.lastOperation(action))
	l.must(err)
	return slices.DeleteFunc(j.Files(), func(f journal.File) bool { return !f.Latest })
}

func (l *lab) checkNoDiskInTrash(host spec.Address) {
	l.t.Helper()
	in := l.only()
	for _, d := range in.Disks {
		if in.Host != host || slices.Contains(l.trashedFiles(), d.Path) {
			l.t.Errorf("it is on %s with %s, and the trash has %v", in.Host, d.Path, l.trashedFiles())
		}
	}
}

// migrateAnHourLate lets a live migration fail and leave its files in the trash. It takes effect an hour later.
func (l *lab) migrateAnHourLate() {
	l.kill()
	l.startWithHook("migrate", operation.Before, func() {
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: time.Hour, Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DeleteVolume"})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DropFilters"}) // It needs its filters too.
	})
	drainFirst(l)
	if l.apply(); len(l.trashedFiles()) != len(l.only().Disks) {
		l.t.Fatalf("the trash has %v\n%s", l.trashedFiles(), l.dump())
	}
	l.world.ClearFaults("kvm2")
}

// The guest moves while its termination waits, and then loses its power.
func TestTerminationKeepsTheDisksOfALateMigration(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.migrateAnHourLate()
		uuid := l.only().UUID
		time.Sleep(40 * time.Minute)
		l.kill()
		l.startWithHook("shutdown", operation.Before, func() {
			time.Sleep(25 * time.Minute)
			if err := l.world.OpenDirect("kvm2").DestroyDomain(t.Context(), uuid); err != nil {
				t.Error(err)
			}
		})
		l.wantInstances(0)
		l.apply()
		l.resolve("instance.vm[0]", "kvm2")
		l.apply()
		if trash, ok := l.rec.State().Trash.Get(uuid); !ok || trash.Host != "host.kvm2" {
			t.Errorf("the trash has %+v\n%s", trash, l.dump())
		}
	})
}

func TestLateMigrationTakesItsFilesOutOfTheTrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.applyOnFirst()
		want := l.writeAll(1)
		l.migrateAnHourLate()
		time.Sleep(2 * time.Hour)
		l.must(l.c.Housekeeping(t.Context()))
		l.checkNoDiskInTrash("host.kvm2")
		l.spec.Instances[0].Attach = nil // No domain protects the volume any more.
		l.apply()
		l.passDays(8)
		v, _ := l.rec.State().Volumes.Get(string(l.spec.Volumes[0].Address))
		if got, err := l.world.ReadFile("kvm2", v.Path); got != want[1] {
			t.Errorf("the volume has %v (%v), want %v", got, err, want[1])
		}
	})
}

func TestRevokedMigrationThatArrivesIsDone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.runningGuest()
		drainFirst(l)
		l.interruptBefore(state.StepMoved)
		op := l.lastOperation(state.Migrate)
		l.mustCommit(state.Command{Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"}})
		for _, f := range l.filesOf(state.Migrate) {
			l.mustCommit(state.Command{TrashFile: &state.TrashFile{
				Operation: op.ID, Epoch: op.Epoch, Host: op.To, Pool: f.Ref.RecordedPool(), Disk: f.Disk,
			}})
		}
		l.cancelOpen()
		l.resumeWork()
		if op = l.lastOperation(state.Migrate); op.Phase != state.Done {
			t.Errorf("it is %s: %s", op.Phase, op.Error)
		}
		l.checkNoDiskInTrash(op.To)
	})
}

//tier:race all
func TestFirstUndoKeepsTheCopyOfALostDisk(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, c := range copyingOperations[:3] {
		for _, loss := range []string{"missing", "unreadable"} {
			if loss == "unreadable" && c.action != state.Migrate { // A fault can't hit one pool of a host.
				continue
			}
			t.Run(fmt.Sprint(c.action, " ", loss), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					in, want := l.stoppedGuest()
					l.kill()
					var files []journal.File
					l.startWithHook(c.step, operation.Before, func() {
						files = l.filesOf(c.action)
						if loss == "missing" {
							root := disk.NameOf(in.Disks[0].Path)
							l.must(l.openHost(1).DeleteVolume(t.Context(), disk.HostPool(in.Pool), root))
						} else {
							broken := &hypervisor.PoolError{Fault: hypervisor.PoolBroken}
							l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "StatFiles", Err: broken})
						}
						l.c.AbortOperation(l.lastOperation(c.action).ID)
					})
					c.begin(l)
					l.approve()
					time.Sleep(10 * time.Minute)
					synctest.Wait()
					if loss == "missing" {
						l.passDays(8) // The only copy outlasts the trash's retention.
					}
					f := files[slices.IndexFunc(files, journal.File.HoldsData)]
					if got, err := l.world.ReadFile(f.Ref.Host.Short(), f.Ref.Path()); got != want {
						t.Fatalf("the copy has %v (%v), want %v", got, err, want)
					}
					if !l.isInTrash(want) {
						l.checkFrozen("novaplan resolve")
					}
					if l.world.ClearFaults("kvm1"); loss == "unreadable" {
						time.Sleep(time.Hour)
						l.checkGuestSees(in.Address, want)
					}
				})
			})
		}
	}
}

func TestUndoThatHasSentADeletionStaysAnUndo(t *testing.T) {
	for _, c := range copyingOperations {
		t.Run(string(c.action), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, want := l.stoppedGuest()
				l.kill()
				l.startWithHook(c.step, operation.Before, func() {
					l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 30 * time.Minute, Times: 1})
					l.c.AbortOperation(l.lastOperation(c.action).ID)
					time.AfterFunc(100*time.Millisecond, l.stop)
				})
				c.begin(l)
				l.approve()
				time.Sleep(time.Minute)
				if l.kill(); l.lastOperation(c.action).Phase != state.Running || len(l.world.TriggeredFaults()) == 0 {
					t.Fatalf("no deletion was interrupted\n%s", l.dump())
				}
				files := l.filesOf(c.action)
				l.resumeWork()
				if op := l.lastOperation(c.action); op.Phase != state.Failed {
					_, err := l.world.ReadFile(files[0].Ref.Host.Short(), files[0].Ref.Path())
					t.Fatalf("it is %s, and its first file reads with %v", op.Phase, err)
				}
				l.checkGuestSees(in.Address, want)
				l.checkInvariants()
			})
		})
	}
}
