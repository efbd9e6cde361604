package reconcile_test

import (
	"os"
	"path"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// damages are the ways to break a backup in a folder.
var damages = map[string]func(disk, manifest string) error{
	"a missing disk":     func(disk, _ string) error { return os.Remove(disk) },
	"a truncated disk":   func(disk, _ string) error { return os.Truncate(disk, 10) },
	"a missing manifest": func(_, manifest string) error { return os.Remove(manifest) },
	"a cut manifest":     func(_, manifest string) error { return os.Truncate(manifest, 10) },
	"an overwritten disk": func(disk, _ string) error {
		content, err := os.ReadFile(disk)
		if err != nil {
			return err
		}
		return os.WriteFile(disk, make([]byte, len(content)), 0o600)
	},
}

func TestBrokenBackupDisplacesNoGoodOne(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 2, FullEvery: 1, Folder: "daily"}, func(f *fleet) {
				good, broken := f.backUpNow(), f.backUpNow()
				f.breakBackup(broken, damage)
				f.backUpNow()
				f.wantKept(good, true)
				if b, _ := f.rec.State().Backups.Get(broken.ID); b == nil || b.Damage == "" {
					f.t.Errorf("the damage is not recorded: %+v", b)
				}
				f.backUpNow()
				f.wantKept(good, false)
				f.checkBackupFiles()
			})
			withRules(t, spec.Backup{Keep: 3, FullEvery: 2, Folder: "daily"}, func(f *fleet) {
				f.backUpNow()
				good, parent := f.backUpNow(), f.backUpNow()
				f.backUpNow()
				f.breakBackup(parent, damage)
				f.backUpNow()
				f.wantKept(good, true)
			})
		})
	}
}

func TestNoBackupStandsOnABrokenChain(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 7, Folder: "daily"}, func(f *fleet) {
				full := f.backUpNow()
				f.backUpNow()
				f.breakBackup(full, damage)
				if f.backUpNow(); f.kindsOfBackups() != "F i F" {
					f.t.Errorf("the backups are %q", f.kindsOfBackups())
				}
			})
		})
	}
}

func TestBackupsInPoolsCountOnlyIfSeen(t *testing.T) {
	rules := spec.Backup{Keep: 2, FullEvery: 1, Pool: "pool.vms"}
	withRules(t, rules, func(f *fleet) {
		good, broken := f.backUpNow(), f.backUpNow()
		pool := hypervisor.Pool{Path: broken.Store.Subpool().Path}
		f.must(f.openHost(1).DeleteVolume(f.t.Context(), pool, backup.FileOf(broken.PartsOf(0)[0])))
		f.backUpNow()
		f.wantKept(good, true)
	})
	withRules(t, rules, func(f *fleet) {
		move := plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}
		good := f.backUpNow()
		f.do(move)
		away := f.backUpNow()
		f.do(move)
		f.world.SetCondition("kvm2", sim.Cut)
		f.backUpNow()
		f.wantKept(good, true)
		if b, _ := f.rec.State().Backups.Get(away.ID); b == nil || b.Damage != "" {
			f.t.Errorf("the backup on the host that doesn't answer: %+v", b)
		}
	})
}

func TestLostScheduledSnapshotDisplacesNoGoodOne(t *testing.T) {
	withRules(t, spec.Backup{Keep: 2, Interval: time.Hour}, func(f *fleet) {
		take := func() *state.DiskSnapshot {
			time.Sleep(61 * time.Minute)
			f.apply()
			s, _ := f.rec.State().Snapshots.Get(string(f.lastOperation(state.SnapshotOrBackup).Snapshot.Address))
			return s
		}
		good, lost := take(), take()
		f.must(f.openHost(1).DeleteVolume(f.t.Context(), hypervisor.Pool{Path: "/srv/vms"}, path.Base(lost.Disk.Path)))
		for _, want := range []bool{true, false} {
			take()
			if _, kept := f.rec.State().Snapshots.Get(string(good.Address)); kept != want {
				f.t.Errorf("the oldest is kept: %v, want %v", kept, want)
			}
		}
	})
}

// The next leader thaws a guest first, even if its storage hangs, and whether the copy goes on or is undone.
func TestNextLeaderThaws(t *testing.T) {
	for name, ask := range map[string]plan.Ask{
		"backup": askVM(plan.AskBackup), "snapshot": askVM(plan.AskSnapshot), "all disks": takeAll,
	} {
		for _, then := range []string{"resumed", "revoked", "taken over"} {
			t.Run(name+" "+then, func(t *testing.T) {
				withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
					f.asks = []plan.Ask{ask}
					id := f.approve()[0]
					time.Sleep(5 * time.Second)
					if op, _ := f.rec.State().Operations.Get(id); then == "revoked" {
						f.mustCommit(state.Command{Revoke: &state.Revoke{Operation: id, Epoch: op.Epoch, Reason: "test"}})
					}
					if f.kill(); !f.isAnyQuiesced() {
						f.t.Fatal("the controller has died too late")
					}
					if then == "taken over" {
						f.rec = newFleet(f.t, 0, false).rec
						f.startController()
						f.must(f.c.Takeover(f.t.Context(), new(f.copySpec()), nil, "test"))
					} else {
						f.must(f.world.Do("delay * GetVolume 20s"))
						f.startController()
					}
					if time.Sleep(time.Second); f.isAnyQuiesced() {
						f.t.Errorf("it is still frozen\n%s", f.dump())
					}
					f.world.ClearFaults("")
					if time.Sleep(time.Hour); f.isAnyQuiesced() || f.rec.State().OpenOperations() > 0 {
						f.t.Errorf("in the end:\n%s", f.dump())
					}
				})
			})
		}
	}
}
