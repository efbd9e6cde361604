package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// backedUp makes a guest that is backed up hourly beside one that isn't, and returns when it was created.
func (f *fleet) backedUp(keep int) time.Time {
	f.t.Helper()
	f.wantInstances(2)
	f.spec.Instances[0].Backup = &spec.Backup{Interval: time.Hour, Keep: keep}
	f.apply()
	in, _ := f.vm(0)
	return in.CreatedAt
}

// The drift controller takes backups on time without approval, and removes the oldest once a newer one exists. Plans
// show none of this.
func TestDriftControllerMakesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.setSettings(state.Settings{AutoApply: state.ApplyNone})
		f.startController()
		defer f.kill()
		last := f.backedUp(2)
		// The long intervals ensure that only a due backup wakes it.
		defer f.startDriftController(driftcontrol.Options{Interval: 4 * time.Hour, Housekeeping: 3 * time.Hour})()
		time.Sleep(59 * time.Minute)
		if n := len(f.backups(state.Done)); n != 0 {
			t.Errorf("%d backups in the first hour", n)
		}
		time.Sleep(2*time.Hour + 10*time.Minute)
		made := f.backups(state.Done)
		if len(made) != 3 {
			t.Fatalf("%d backups in three hours\n%s", len(made), f.dump())
		}
		for _, op := range made {
			if after := op.Started.Sub(last); after < time.Hour || after > time.Hour+10*time.Second {
				t.Errorf("%s comes %s after what was before it", op.Snapshot.Address, after)
			}
			last = op.Ended
		}
		kept := f.rec.State().Snapshots
		for _, op := range made[1:] {
			if s, ok := kept.Get(string(op.Snapshot.Address)); !ok || s.Instance != op.Instance {
				t.Errorf("%s is not kept", op.Snapshot.Address)
			}
		}
		if kept.Len() != 2 {
			t.Errorf("%d are kept, want 2", kept.Len())
		}
		f.checkPlanEmpty()
	})
}

// A backup that fails is tried again less and less often, `status` says so, and nothing else waits for it.
func TestBackupThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.backedUp(2)
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(30 * time.Minute)
		if err := f.world.Do("fail * CopyDisk err=nospace"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if n := len(f.backups(state.Failed)); n < 4 || n > 6 {
			t.Errorf("tried %d times in half an hour, want about 5: at once, after 1, 2, 4, 8 and 16 minutes", n)
		}
		if s, _ := f.c.DriftStatus(); !strings.Contains(strings.Join(s.Waits, ""), "snapshot of instance.vm[0] failed") {
			t.Errorf("it waits for %q", s.Waits)
		}
		in, host := f.vm(0)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("the guest isn't started because its backup waits\n%s", f.dump())
		}
		f.world.ClearFaults("")
		time.Sleep(time.Hour)
		if s, _ := f.c.DriftStatus(); f.rec.State().Snapshots.Len() == 0 || len(s.Waits) != 0 {
			t.Errorf("still nothing, waits for %q\n%s", s.Waits, f.dump())
		}
	})
}

// Without a drift controller, due backups appear in the plan and the next apply takes them.
func TestApplyMakesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.backedUp(1)
		f.checkPlanEmpty()
		for n := 1; n <= 2; n++ {
			time.Sleep(26 * time.Hour)
			p := f.plan()
			if len(p.Changes) != 1 || p.Changes[0].Action != plan.ActScheduledCopy || p.Changes[0].Interrupts {
				t.Fatalf("changes %+v", p.Changes)
			}
			f.setMode(1, spec.ModeDrain) // its guest moves first
			if n == 2 {
				f.setMode(1, spec.ModeActive)
				f.setMode(2, spec.ModeDrain)
			}
			f.apply()
			f.checkPlanEmpty()
			if got := f.rec.State().Snapshots.Len(); got != 1 {
				t.Errorf("%d backups, want 1\n%s", got, f.dump())
			}
		}
	})
}

// An apply neither shows nor waits for a running backup. It gives way to a drain of its instance.
func TestApplyDuringBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.backedUp(2)
		defer f.startDriftController(driftcontrol.Options{})()
		if err := f.world.Do("delay * CopyDisk 30m"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Minute)
		if n := len(f.backups(state.Running)); n != 1 {
			t.Fatalf("%d backups are under way\n%s", n, f.dump())
		}
		begun, wanted := time.Now(), f.spec.Instances[0]
		f.wantInstances(3)
		f.spec.Instances[0] = wanted
		f.apply()
		if took := time.Since(begun); took > 10*time.Minute || len(f.backups(state.Running)) != 1 {
			t.Errorf("it took %s\n%s", took, f.dump())
		}
		if p := f.plan(); !p.Empty() {
			t.Errorf("the next plan has %+v", p.Changes)
		}
		_, host := f.vm(0)
		f.setMode(host, spec.ModeDrain)
		if p := f.plan(); len(p.Warnings) != 1 || p.Warnings[0].Code != plan.CodeBackingUp {
			t.Errorf("warnings %+v", p.Warnings)
		}
		f.apply()
		if _, now := f.vm(0); now == host || len(f.backups(state.Revoked)) != 1 {
			t.Errorf("it isn't moved, or has waited for its backup\n%s", f.dump())
		}
		if time.Sleep(31 * time.Minute); len(f.backups(state.Done)) != 1 {
			t.Errorf("the backup isn't made again\n%s", f.dump())
		}
		f.checkPlanEmpty()
	})
}

// A queued backup blocks nothing. Its instance may migrate, and is then backed up on the new host.
func TestWaitingBackupsAreInNobodysWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		for i := range f.spec.Instances {
			f.spec.Instances[i].Backup = &spec.Backup{Interval: 6 * time.Hour, Keep: 1}
		}
		f.apply()
		if err := f.world.Do("delay * CopyDisk 30m"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Hour)
		f.approve() // The drift controller wouldn't queue them.
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(10 * time.Minute)
		if now, later := len(f.backups(state.Running)), len(f.backups(state.Pending)); now != 2 || later != 2 {
			t.Fatalf("%d backups are under way and %d wait\n%s", now, later, f.dump())
		}
		begun := time.Now()
		f.setMode(1, spec.ModeDrain)
		f.apply()
		if took := time.Since(begun); took > 40*time.Minute || f.runningByHost()["kvm1"] != 0 {
			t.Errorf("after %s guests are on %v\n%s", took, f.runningByHost(), f.dump())
		}
		time.Sleep(4 * time.Hour)
		if got := f.rec.State().Snapshots.Len(); got != 4 {
			t.Errorf("%d backups, want 4\n%s", got, f.dump())
		}
		f.checkPlanEmpty()
	})
}
