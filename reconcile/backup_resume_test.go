package reconcile_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// inStrides has hosts split a disk that fill has written into four parts.
var inStrides = sim.Options{Latency: time.Millisecond, Stride: 2}

// fill writes to each block of the only guest's root disk.
func (f *fleet) fill() {
	for block := range len(sim.Data{}) {
		_, err := f.world.WriteDisk(f.hostName(f.only().Host), f.only().UUID, 0, uint32(3200+block))
		f.must(err)
	}
}

// powerCycle crashes the only guest's host, which spoils its bitmaps.
func (f *fleet) powerCycle() {
	host := f.hostName(f.only().Host)
	f.world.SetCondition(host, sim.Down)
	f.world.SetCondition(host, sim.Up)
	time.Sleep(time.Minute)
	f.apply()
}

// deposing ends the leadership after so many more steps of a kind.
type deposing struct {
	*cluster.Memory
	left   *atomic.Int32
	counts func(*state.Step) bool
	stop   func()
}

func (d deposing) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	result, err := d.Memory.Propose(ctx, c)
	if c.Step != nil && d.counts(c.Step) && d.left.Add(-1) == 0 {
		d.Depose()
		d.stop()
	}
	return result, err
}

// doUnderLeaders carries out a command, and changes the leader after every second step that counts. between runs while
// there is none. It returns how many steps have counted.
func (f *fleet) doUnderLeaders(ask plan.Ask, counts func(*state.Step) bool, between func()) (steps int) {
	var left atomic.Int32
	f.kill()
	f.record = deposing{f.rec, &left, counts, func() { f.stop() }}
	left.Store(2)
	f.startController()
	f.asks = []plan.Ask{ask}
	f.approve()
	for time.Sleep(10 * time.Minute); left.Load() <= 0; time.Sleep(10 * time.Minute) {
		f.kill()
		between()
		if steps += 2; steps > 40 {
			f.t.Fatalf("it begins again and again\n%s", f.dump())
		}
		left.Store(2)
		f.startController()
	}
	return steps + 2 - int(left.Swap(-1))
}

func eachPlace(t *testing.T, test func(*testing.T, *fleet)) {
	for name, rules := range map[string]spec.Backup{"folder": {Folder: "daily"}, "pool": {Pool: "pool.vms"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.world = sim.New(inStrides)
				f.world.UseExactMarks()
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(1)
				f.volumes(1024, 0)
				f.applyOnFirst()
				f.fill()
				rules.Interval, rules.Keep, rules.FullEvery = 1000*time.Hour, 9, 9
				f.spec.Instances[0].Backup = &rules
				test(t, f)
			})
		})
	}
}

func TestBackupAndRestoreGoOnUnderOtherLeaders(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		round, saved := uint32(0), f.readAll()
		f.doUnderLeaders(backUp, func(s *state.Step) bool {
			return s.Backups != nil && s.Backups.Unfinished != nil && round < 2
		}, func() { round++; saved = f.writeAll(round) })
		all := f.rec.State().BackupsOf(f.only().UUID)
		if len(all) != 1 || f.rec.State().Unfinished.Len() > 0 {
			t.Fatalf("there are %d backups\n%s", len(all), f.dump())
		}
		attempts := map[string]bool{}
		for _, p := range all[0].PartsOf(0) {
			attempts[strings.Split(p.Stem, ".")[0]] = true
		}
		if parts := all[0].PartsOf(0); len(attempts) != 3 || len(parts) > 7 {
			t.Errorf("the root disk has the parts %v", state.StemsOf(parts))
		}
		f.writeAll(5)
		files := len(backup.DiskFilesOf(all[0]))
		steps := f.doUnderLeaders(restoreLatest, func(s *state.Step) bool { return strings.HasPrefix(s.Step, "loading ") }, func() {})
		if f.checkSees("after the restore", saved); steps < 3 || steps > 2*files {
			t.Errorf("the restore of %d files has taken %d steps", files, steps)
		}
		f.checkBackupFiles()
		f.checkConvergedOnOldDisks()
	})
}

func TestBackupAfterACrashStoresOnlyChanges(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		f.apply()
		f.backUpNow()
		f.writeAll(1)
		f.powerCycle()
		saved := f.readAll()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SumRange", Times: 1})
		f.do(backUp)
		f.checkFailedWith(state.SnapshotOrBackup, "SumRange") // So the host compares.
		b := f.backUpNow()
		if !b.Disks[0].Compared {
			t.Errorf("after a crash, the backups are %q", f.kindsOfBackups())
		}
		f.wantMarks(b, b)
		f.writeAll(2)
		f.do(restoreLatest)
		f.checkSees("after the restore", saved)
	})
}

func TestBackupAfterAMoveOntoTheReplicaIsAnOrdinaryOne(t *testing.T) {
	tier.Of(t, tier.CI)
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.keepBackups()
		r.spec.Instances[0].Backup.FullEvery = 9
		r.backUpNow()
		r.write()
		r.awaitRound(oneRound)
		r.do(askVM(plan.AskMigrate))
		r.write()
		saved := r.readAll()
		if b := r.backUpNow(); !b.Disks[0].Incremental || b.Disks[0].Compared {
			t.Errorf("the backup has %+v", b.Disks[0])
		}
		r.do(restoreLatest)
		r.checkSees("after the restore", saved)
	})
}

// Each trial disturbs the first copy after another of its calls, while the guest writes.
func TestFirstCopyOfAReplicaGoesOn(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, disturb := range map[string]func(*roundFleet){
		"crash": func(r *roundFleet) { r.rec.Depose(); r.cancelRounds() },
		"late":  func(r *roundFleet) { r.world.Inject(sim.Fault{Kind: sim.Late, After: 7 * time.Minute, Times: 1}) },
	} {
		for n, reached := int32(1), true; reached; n += 4 {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { reached = disturbFirstCopy(t, n, disturb, name == "crash") })
			})
		}
	}
}

func disturbFirstCopy(t *testing.T, n int32, disturb func(*roundFleet), restarts bool) (reached bool) {
	r := newRoundFleet(t, 2, 1, inStrides)
	r.lateCreates = true
	r.startController()
	r.apply()
	r.fill()
	r.write()
	var calls atomic.Int32
	r.onCall(func(string) {
		if r.replica().Copy == nil && calls.Add(1) == n {
			r.write()
			disturb(r)
		}
	})
	r.startRounds()
	defer r.end()
	if time.Sleep(time.Minute); restarts && calls.Load() >= n {
		r.crash()
		r.startController()
		r.startRounds()
	}
	time.Sleep(15 * time.Minute)
	r.awaitRound(oneRound)
	if strides := r.takeCalls()["CopyStride"]; strides < 5 || strides > 7 {
		t.Errorf("five strides were copied %d times", strides)
	}
	if r.awaitRound(oneRound); len(r.replica().Walks) > 0 || r.mostRoundMarks() > 3 {
		t.Errorf("%d marks and the walks %+v are left", r.mostRoundMarks(), r.replica().Walks)
	}
	r.checkConverged()
	return calls.Load() >= n
}

func TestReplicaIsComparedAfterACrash(t *testing.T) {
	tier.Of(t, tier.CI)
	withReplica(t, inStrides, func(r *roundFleet) {
		r.fill()
		r.awaitRound(oneRound)
		bases := r.bases()
		r.write()
		r.powerCycle()
		r.awaitRound(2 * oneRound)
		r.wantBases(bases)
		r.write()
		r.awaitRound(oneRound)
		r.checkConverged()
	})
}

// interruptBackup has a backup fail once it has recorded two more parts.
func (f *fleet) interruptBackup() {
	f.doUnderLeaders(backUp, func(s *state.Step) bool { return s.Backups != nil && s.Backups.Unfinished != nil }, func() {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
	})
	f.world.ClearFaults("")
	if f.rec.State().Unfinished.Len() != 1 {
		f.t.Fatalf("no backup is unfinished\n%s", f.dump())
	}
}

// The disk that a revert brings back has the bitmap of the first attempt, and lacks what the second has stored.
func TestBackupGoesOnAcrossARevert(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		if rules := f.spec.Instances[0].Backup; rules.Pool != "" {
			rules.Pool = f.addPoolOfTheOtherKind()
		}
		f.interruptBackup()
		saved := f.readAll()
		f.requireResizeConfirmation()
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true, Host: "host.kvm2"})
		for block := range len(sim.Data{}) {
			_, err := f.world.WriteDisk("kvm2", f.only().UUID, 0, uint32(6400+block))
			f.must(err)
		}
		f.interruptBackup()
		f.do(revertAll)
		f.backUpNow()
		f.do(restoreLatest)
		f.checkSees("after the restore", saved)
	})
}

func TestUnfinishedBackupIsDeletedOnlyOnceNothingGoesOnWithIt(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		f.interruptBackup()
		u, _ := f.rec.State().Unfinished.Get(f.only().UUID)
		discard := plan.Ask{Action: plan.AskDiscardBackup, Instance: u.Address()}
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: time.Minute})
		f.asks = []plan.Ask{backUp}
		ids := f.approve()
		f.checkAskRefused(discard, "novaplan cancel")
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
		_ = f.c.AwaitOperations(t.Context(), ids) // It fails.
		f.world.ClearFaults("")
		if f.do(discard); f.rec.State().Unfinished.Len() > 0 {
			t.Error("it is still there")
		}
		f.checkBackupFiles()
	})
}

func TestOldRecordLeavesTheFilesOfAFinishedBackup(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		f.interruptBackup()
		old := f.rec.State()
		f.backUpNow()
		f.kill()
		if f.restore(old); f.rec.State().Unfinished.Len() > 0 {
			t.Error("the next backup would take over the files, or delete them")
		}
	})
}

// A small disk is restored in one piece, and a large one in several.
func TestRestoreGoesOnAfterEachStep(t *testing.T) {
	tier.Of(t, tier.CI)
	eachPlace(t, func(t *testing.T, f *fleet) {
		for block := range len(sim.Data{}) {
			_, err := f.world.WriteDisk("kvm1", f.only().UUID, 1, uint32(6400+block))
			f.must(err)
		}
		f.apply()
		saved := f.readAll()
		f.backUpNow()
		f.writeAll(1)
		seen := map[string]bool{}
		f.doUnderLeaders(restoreLatest, func(s *state.Step) bool {
			isNew := !seen[s.Step] && (strings.HasPrefix(s.Step, "load") || strings.HasPrefix(s.Step, "copier"))
			seen[s.Step] = true
			return isNew
		}, func() {})
		f.checkSees("after the restore", saved)
	})
}

func TestDownloadOfADamagedBackupVoidsItsBookmarks(t *testing.T) {
	tier.Of(t, tier.CI)
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.writeAll(1)
		b, last := f.backUpNow(), "an earlier one"
		f.breakBackup(b, func(file, _ string) error { return os.Truncate(file, 9) })
		err := f.c.ReadDisk(f.t.Context(), disk.Readout{
			Backup: b, Disk: "root", Progress: func(_, _ int64) {},
			Begin:   func(int64, bool, time.Time) error { return nil },
			Write:   func([]byte, int64) error { return nil },
			Reached: func(bookmark string) error { last = bookmark; return nil },
		})
		if err == nil || last != "" {
			t.Errorf("the download ends with %v, and the bookmark %q", err, last)
		}
	})
}
