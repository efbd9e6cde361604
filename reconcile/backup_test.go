package reconcile_test

import (
	"slices"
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

// backups lists the operations that made, or should have made, backups, in the order in which they began.
func (l *lab) backups(phase state.Phase) (all []*state.Operation) {
	for _, op := range l.rec.State().Operations.All() {
		if op.MakesBackup() && op.Phase == phase {
			all = append(all, op)
		}
	}
	slices.SortFunc(all, func(a, b *state.Operation) int { return a.Started.Compare(b.Started) })
	return all
}

// backedUp makes a guest that is backed up hourly beside one that isn't, and returns when it was created.
func (l *lab) backedUp(keep int) time.Time {
	l.t.Helper()
	l.wantInstances(2)
	l.spec.Instances[0].Backup = &spec.Backup{Interval: time.Hour, Keep: keep}
	l.apply()
	in, _ := l.vm(0)
	return in.CreatedAt
}

// The drift controller takes backups on time without approval, and removes the oldest once a newer one exists. Plans
// show none of this.
func TestDriftControllerMakesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.setSettings(state.Settings{AutoApply: state.ApplyNone})
		l.startController()
		defer l.kill()
		last := l.backedUp(2)
		// The long intervals ensure that only a due backup wakes it.
		defer l.startDriftController(driftcontrol.Options{Interval: 4 * time.Hour, Housekeeping: 3 * time.Hour})()
		time.Sleep(59 * time.Minute)
		if n := len(l.backups(state.Done)); n != 0 {
			t.Errorf("%d backups in the first hour", n)
		}
		time.Sleep(2*time.Hour + 10*time.Minute)
		made := l.backups(state.Done)
		if len(made) != 3 {
			t.Fatalf("%d backups in three hours\n%s", len(made), l.dump())
		}
		for _, op := range made {
			if after := op.Started.Sub(last); after < time.Hour || after > time.Hour+10*time.Second {
				t.Errorf("%s comes %s after what was before it", op.Snapshot.Address, after)
			}
			last = op.Ended
		}
		kept := l.rec.State().Snapshots
		for _, op := range made[1:] {
			if s, ok := kept.Get(string(op.Snapshot.Address)); !ok || s.Instance != op.Instance {
				t.Errorf("%s is not kept", op.Snapshot.Address)
			}
		}
		if kept.Len() != 2 {
			t.Errorf("%d are kept, want 2", kept.Len())
		}
		l.checkPlanEmpty()
	})
}

// A backup that fails is tried again less and less often, `status` says so, and nothing else waits for it.
func TestBackupThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.backedUp(2)
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(30 * time.Minute)
		if err := l.world.Do("fail * CopyDisk err=nospace"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if n := len(l.backups(state.Failed)); n < 4 || n > 6 {
			t.Errorf("tried %d times in half an hour, want about 5: at once, after 1, 2, 4, 8 and 16 minutes", n)
		}
		if s, _ := l.c.DriftStatus(); !strings.Contains(strings.Join(s.Waits, ""), "snapshot of instance.vm[0] failed") {
			t.Errorf("it waits for %q", s.Waits)
		}
		in, host := l.vm(0)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("the guest isn't started because its backup waits\n%s", l.dump())
		}
		l.world.ClearFaults("")
		time.Sleep(time.Hour)
		if s, _ := l.c.DriftStatus(); l.rec.State().Snapshots.Len() == 0 || len(s.Waits) != 0 {
			t.Errorf("still nothing, waits for %q\n%s", s.Waits, l.dump())
		}
	})
}

// Without a drift controller, due backups appear in the plan and the next apply takes them.
func TestApplyMakesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.backedUp(1)
		l.checkPlanEmpty()
		for n := 1; n <= 2; n++ {
			time.Sleep(26 * time.Hour)
			p := l.plan()
			if len(p.Changes) != 1 || p.Changes[0].Action != plan.ActBackup || p.Changes[0].Interrupts {
				t.Fatalf("changes %+v", p.Changes)
			}
			l.setMode(1, spec.ModeDrain) // its guest moves first
			if n == 2 {
				l.setMode(1, spec.ModeActive)
				l.setMode(2, spec.ModeDrain)
			}
			l.apply()
			l.checkPlanEmpty()
			if got := l.rec.State().Snapshots.Len(); got != 1 {
				t.Errorf("%d backups, want 1\n%s", got, l.dump())
			}
		}
	})
}

// An apply neither shows nor waits for a running backup. It gives way to a drain of its instance.
func TestApplyDuringBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.backedUp(2)
		defer l.startDriftController(driftcontrol.Options{})()
		if err := l.world.Do("delay * CopyDisk 30m"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Minute)
		if n := len(l.backups(state.Running)); n != 1 {
			t.Fatalf("%d backups are under way\n%s", n, l.dump())
		}
		begun, wanted := time.Now(), l.spec.Instances[0]
		l.wantInstances(3)
		l.spec.Instances[0] = wanted
		l.apply()
		if took := time.Since(begun); took > 10*time.Minute || len(l.backups(state.Running)) != 1 {
			t.Errorf("it took %s\n%s", took, l.dump())
		}
		if p := l.plan(); !p.Empty() {
			t.Errorf("the next plan has %+v", p.Changes)
		}
		_, host := l.vm(0)
		l.setMode(host, spec.ModeDrain)
		if p := l.plan(); len(p.Warnings) != 1 || p.Warnings[0].Code != plan.CodeBackingUp {
			t.Errorf("warnings %+v", p.Warnings)
		}
		l.apply()
		if _, now := l.vm(0); now == host || len(l.backups(state.Revoked)) != 1 {
			t.Errorf("it isn't moved, or has waited for its backup\n%s", l.dump())
		}
		if time.Sleep(31 * time.Minute); len(l.backups(state.Done)) != 1 {
			t.Errorf("the backup isn't made again\n%s", l.dump())
		}
		l.checkPlanEmpty()
	})
}

// A queued backup blocks nothing. Its instance may migrate, and is then backed up on the new host.
func TestWaitingBackupsAreInNobodysWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		for i := range l.spec.Instances {
			l.spec.Instances[i].Backup = &spec.Backup{Interval: 6 * time.Hour, Keep: 1}
		}
		l.apply()
		if err := l.world.Do("delay * CopyDisk 30m"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Hour)
		l.approve() // The drift controller wouldn't queue them.
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(10 * time.Minute)
		if now, later := len(l.backups(state.Running)), len(l.backups(state.Pending)); now != 2 || later != 2 {
			t.Fatalf("%d backups are under way and %d wait\n%s", now, later, l.dump())
		}
		begun := time.Now()
		l.setMode(1, spec.ModeDrain)
		l.apply()
		if took := time.Since(begun); took > 40*time.Minute || l.runningByHost()["kvm1"] != 0 {
			t.Errorf("after %s guests are on %v\n%s", took, l.runningByHost(), l.dump())
		}
		time.Sleep(4 * time.Hour)
		if got := l.rec.State().Snapshots.Len(); got != 4 {
			t.Errorf("%d backups, want 4\n%s", got, l.dump())
		}
		l.checkPlanEmpty()
	})
}
