package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func tendOf(action plan.AskAction, b *state.Backup) plan.Ask {
	return plan.Ask{Action: action, Instance: b.Address()}
}

// backUpAgain makes so many backups by hand, of a guest that writes.
func (f *fleet) backUpAgain(times int) {
	for n := range times {
		f.writeAll(uint32(n + 1))
		f.backUpNow()
	}
}

func TestHeldBackupStaysWithWhatItBuildsOn(t *testing.T) {
	tier.Of(t, tier.CI)
	withRules(t, spec.Backup{Keep: 1, FullEvery: 2, Folder: "daily"}, func(f *fleet) {
		f.backUpAgain(3)
		held := f.backUpNow()
		if held.Parent == "" {
			held = f.backUpNow()
		}
		parent, _ := f.rec.State().Backups.Get(held.Parent)
		f.do(plan.Ask{Action: plan.AskHoldBackup, Instance: held.Address(), Reason: "ticket 4711"})
		f.backUpAgain(4)
		f.wantKept(held, true)
		f.wantKept(parent, true)
		f.checkAskRefused(tendOf(plan.AskDiscardBackup, held), "ticket 4711")
		f.checkBackupFiles()

		f.rewriteRecord(func(st *state.State) { st.Backups = st.Backups.With(held.ID, held) }) // as an old archive has it
		f.backUpAgain(2)
		if now, _ := f.rec.State().Backups.Get(held.ID); now == nil || now.Hold == nil || now.Hold.Note != "ticket 4711" {
			t.Fatalf("a record without the hold has left %+v", now)
		}
		f.wantKept(parent, true)

		f.do(tendOf(plan.AskReleaseBackup, held))
		if says := fmt.Sprint(f.planAsk(backUp).Changes); !strings.Contains(says, held.ID) {
			t.Errorf("the plan doesn't name the backup that it pushes out: %s", says)
		}
		f.backUpAgain(1)
		f.wantKept(held, false)
		if !f.hasEventWith("backup " + held.ID + " is deleted for good") {
			t.Error("no event tells of the deletion")
		}
		f.checkBackupFiles()
	})
}

func TestScanFindsHolds(t *testing.T) {
	tier.Of(t, tier.CI)
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		held := f.backUpNow()
		f.do(tendOf(plan.AskHoldBackup, held))
		f.rewriteRecord(func(st *state.State) { st.Backups = st.Backups.Without(held.ID) })
		f.do(scanOf("daily"))
		if f.rec.State().HeldAmong([]string{held.ID}) == nil {
			t.Error("the backup is no longer held")
		}
	})
}

// passNights has the schedule make so many backups, and returns the last.
func (f *fleet) passNights(n int) *state.Backup {
	for range n {
		time.Sleep(25 * time.Hour)
		f.apply()
	}
	return f.rec.State().BackupsOf(f.only().UUID)[0]
}

func TestOnlyScheduledBackupsWithNewsDisplaceScheduledOnes(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, rules := range []spec.Backup{{Folder: "daily"}, {Pool: "pool.vms"}} {
		rules.Interval, rules.Keep, rules.FullEvery = 24*time.Hour, 2, 1
		if rules.Pool != "" {
			rules.FullEvery = 2
		}
		withRules(t, rules, func(f *fleet) {
			f.writeAll(1)
			clean := f.passNights(1)
			f.backUpAgain(5)
			f.wantKept(clean, true)
			f.setPower(spec.Stopped)
			f.apply()
			if last := f.passNights(1); last.Asked {
				t.Fatal("the schedule has made no backup")
			}
			if f.passNights(5); rules.Pool == "" {
				f.wantKept(clean, true)
			}
			f.setPower(spec.Running)
			f.apply()
			f.passNights(4)
			f.wantKept(clean, false)
		})
	}
}

func TestVolumeIsLeftOutOfBackupsAndReplicas(t *testing.T) {
	tier.Of(t, tier.CI)
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.spec.Volumes[0].NotInBackups, r.spec.Volumes[0].NotInReplicas = true, true
		r.keepBackups()
		if b := r.backUpNow(); len(b.Disks) != 1 || b.Disks[0].Name != "root" {
			t.Errorf("the backup has %+v", b.Disks)
		}
		time.Sleep(2 * oneRound)
		if c, why := r.rec.State().UsableReplica(r.only()); c == nil || len(c.Disks) != 1 {
			t.Fatalf("the replica is %+v: %s", c, why)
		}
		r.write()
		saved := r.readAll()
		r.do(askVM(plan.AskMigrate))
		if r.checkSees("after a move", saved); !r.lastOperation(state.Migrate).OntoReplica {
			t.Error("the move doesn't use the replica")
		}
		time.Sleep(2 * oneRound)
		r.spec.Instances[0].OnHostLoss = spec.LossRestore
		_, host := r.vm(0)
		r.killHost(host)
		r.apply()
		clear(saved[1][:])
		r.checkSees("after a failover", saved)
	})
}

func TestEditsThatPushBackupsOutAreTold(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, edit := range map[string]func(*fleet){
		"a lower keep": func(*fleet) {},
		"a new block": func(f *fleet) {
			f.spec.Instances[0].Backup = nil
			f.apply()
		},
		"a rename": func(f *fleet) {
			f.spec.Moved = []spec.Moved{{From: f.spec.Instances[0].Address, To: "instance.other"}}
			f.spec.Instances[0].Address = "instance.other"
		},
	} {
		t.Run(name, func(t *testing.T) {
			rules := spec.Backup{Interval: 24 * time.Hour, Keep: 7, FullEvery: 1, Folder: "daily"}
			withRules(t, rules, func(f *fleet) {
				f.passNights(3)
				edit(f)
				rules.Keep = 1
				f.spec.Instances[0].Backup = &rules
				if f.apply(); !f.hasEventWith("for a shorter time") {
					f.t.Error("no event tells of it")
				}
			})
		})
	}
}
