package reconcile_test

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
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

// backUpNow makes a backup and returns it.
func (l *lab) backUpNow() *state.Backup {
	l.t.Helper()
	l.do(backUp)
	if op := l.lastOperation(state.TakeSnapshot); op.Phase != state.Done {
		l.t.Fatalf("the backup has failed: %s", op.Error)
	}
	in, _ := l.vm(0)
	return l.rec.State().BackupsOf(in.UUID)[0]
}

func (l *lab) breakBackup(b *state.Backup, damage func(disk, manifest string) error) {
	dir := filepath.Join(l.opts.Backups.Root, "daily")
	l.must(damage(filepath.Join(dir, backup.DiskFile(b.ID, 0)), filepath.Join(dir, "np-backup-"+b.ID+".json")))
}

func (l *lab) wantKept(b *state.Backup, want bool) {
	l.t.Helper()
	if _, kept := l.rec.State().Backups.Get(b.ID); kept != want {
		l.t.Errorf("%s is kept: %v; the backups are %q", b.ID, kept, l.kindsOfBackups())
	}
}

// withRules runs a test on one instance with a backup block.
func withRules(t *testing.T, rules spec.Backup, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.world = sim.New(sim.Options{Freeze: 10 * time.Second, GuestWrites: 2 << 20})
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		if rules.Interval == 0 {
			rules.Interval = 1000 * time.Hour
		}
		l.spec.Instances[0].Backup = &rules
		l.applyOnFirst()
		test(l)
	})
}

func TestBrokenBackupDisplacesNoGoodOne(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 2, FullEvery: 1, Folder: "daily"}, func(l *lab) {
				good, broken := l.backUpNow(), l.backUpNow()
				l.breakBackup(broken, damage)
				l.backUpNow()
				l.wantKept(good, true)
				if b, _ := l.rec.State().Backups.Get(broken.ID); b == nil || b.Damage == "" {
					l.t.Errorf("the damage is not recorded: %+v", b)
				}
				l.backUpNow()
				l.wantKept(good, false)
				l.checkBackupFiles()
			})
			withRules(t, spec.Backup{Keep: 3, FullEvery: 2, Folder: "daily"}, func(l *lab) {
				l.backUpNow()
				good, parent := l.backUpNow(), l.backUpNow()
				l.backUpNow()
				l.breakBackup(parent, damage)
				l.backUpNow()
				l.wantKept(good, true)
			})
		})
	}
}

func TestNoBackupStandsOnABrokenChain(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 7, Folder: "daily"}, func(l *lab) {
				full := l.backUpNow()
				l.backUpNow()
				l.breakBackup(full, damage)
				if l.backUpNow(); l.kindsOfBackups() != "F i F" {
					l.t.Errorf("the backups are %q", l.kindsOfBackups())
				}
			})
		})
	}
}

func TestBackupsInPoolsCountOnlyIfSeen(t *testing.T) {
	rules := spec.Backup{Keep: 2, FullEvery: 1, Pool: "pool.vms"}
	withRules(t, rules, func(l *lab) {
		good, broken := l.backUpNow(), l.backUpNow()
		pool := hypervisor.Pool{Path: broken.Store.Subpool().Path}
		l.must(l.openHost(1).DeleteVolume(l.t.Context(), pool, backup.FileOf(broken, 0)))
		l.backUpNow()
		l.wantKept(good, true)
	})
	withRules(t, rules, func(l *lab) {
		move := plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}
		good := l.backUpNow()
		l.do(move)
		away := l.backUpNow()
		l.do(move)
		l.world.SetCondition("kvm2", sim.Cut)
		l.backUpNow()
		l.wantKept(good, true)
		if b, _ := l.rec.State().Backups.Get(away.ID); b == nil || b.Damage != "" {
			l.t.Errorf("the backup on the host that doesn't answer: %+v", b)
		}
	})
}

func TestLostScheduledSnapshotDisplacesNoGoodOne(t *testing.T) {
	withRules(t, spec.Backup{Keep: 2, Interval: time.Hour}, func(l *lab) {
		take := func() *state.DiskSnapshot {
			time.Sleep(61 * time.Minute)
			l.apply()
			s, _ := l.rec.State().Snapshots.Get(string(l.lastOperation(state.TakeSnapshot).Snapshot.Address))
			return s
		}
		good, lost := take(), take()
		l.must(l.openHost(1).DeleteVolume(l.t.Context(), hypervisor.Pool{Path: "/srv/vms"}, path.Base(lost.Disk.Path)))
		for _, want := range []bool{true, false} {
			take()
			if _, kept := l.rec.State().Snapshots.Get(string(good.Address)); kept != want {
				l.t.Errorf("the oldest is kept: %v, want %v", kept, want)
			}
		}
	})
}

func (l *lab) isAnyQuiesced() bool {
	return slices.ContainsFunc(l.world.Truth().Domains, func(d sim.DomainTruth) bool { return d.Quiesced })
}

// The next leader thaws a guest first, even if its storage hangs, and whether the copy goes on or is undone.
func TestNextLeaderThaws(t *testing.T) {
	for name, ask := range map[string]plan.Ask{
		"backup": askVM(plan.AskBackup), "snapshot": askVM(plan.AskSnapshot), "all disks": takeAll,
	} {
		for _, then := range []string{"resumed", "revoked", "taken over"} {
			t.Run(name+" "+then, func(t *testing.T) {
				withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
					l.asks = []plan.Ask{ask}
					id := l.approve()[0]
					time.Sleep(5 * time.Second)
					if op, _ := l.rec.State().Operations.Get(id); then == "revoked" {
						l.mustCommit(state.Command{Revoke: &state.Revoke{Operation: id, Epoch: op.Epoch, Reason: "test"}})
					}
					if l.kill(); !l.isAnyQuiesced() {
						l.t.Fatal("the controller has died too late")
					}
					if then == "taken over" {
						l.rec = newLab(l.t, 0, false).rec
						l.startController()
						l.must(l.c.Takeover(l.t.Context(), new(l.copySpec()), nil, "test"))
					} else {
						l.must(l.world.Do("delay * GetVolume 20s"))
						l.startController()
					}
					if time.Sleep(time.Second); l.isAnyQuiesced() {
						l.t.Errorf("it is still frozen\n%s", l.dump())
					}
					l.world.ClearFaults("")
					if time.Sleep(time.Hour); l.isAnyQuiesced() || l.rec.State().OpenOperations() > 0 {
						l.t.Errorf("in the end:\n%s", l.dump())
					}
				})
			})
		}
	}
}
