package reconcile_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// uploadTime is how long the upload of duringUpload takes.
const uploadTime = 20 * time.Minute

// duringUpload runs a test while the third backup of a guest is sent from a shared pool to a bucket. Afterwards that
// operation must succeed, and the newest backup must be whole in both places.
func duringUpload(t *testing.T, test func(f *fleet, upload string)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		var slow atomic.Bool
		f.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
			if step == "copy" && slow.Swap(false) {
				f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: uploadTime})
			}
		}
		f.startController()
		defer func() { f.kill() }()
		offsite(spec.Backup{Pool: "pool.vms", CopyTo: "bucket.far"})(f)
		slow.Store(true)
		f.asks = []plan.Ask{backUp}
		id := f.approve()[0]
		time.Sleep(time.Minute)
		f.world.ClearFaults("")
		f.wantUploading(id)
		test(f, id)
		f.must(f.c.AwaitOperations(t.Context(), []string{id}))
		op, _ := f.rec.State().Operations.Get(id)
		if op.Phase != state.Done || op.Instance == "" {
			t.Fatalf("the backup ends as %+v\n%s", op, f.dump())
		}
		time.Sleep(time.Minute)
		var newest *state.Backup
		for _, b := range f.rec.State().Backups.All() {
			if newest == nil || b.At.After(newest.At) {
				newest = b
			}
		}
		f.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: newest.Address()})
		if !newest.HasManagedCopy() || f.lastOperation(state.TendBackups).Phase != state.Done {
			t.Errorf("the newest backup is %+v\n%s", newest, f.dump())
		}
	})
}

func (f *fleet) wantUploading(id string) {
	f.t.Helper()
	if op, _ := f.rec.State().Operations.Get(id); !op.IsStored() {
		f.t.Fatalf("%s is not uploading\n%s", id, f.dump())
	}
}

func TestUploadHoldsUpNothing(t *testing.T) {
	for name, work := range map[string]func(*fleet){
		"a crash": func(f *fleet) {
			defer f.startDriftController(driftcontrol.Options{})()
			f.wantRestart()
		},
		"a drain": func(f *fleet) {
			defer f.startDriftController(driftcontrol.Options{})()
			_, was := f.vm(0)
			f.setMode(was, spec.ModeDrain)
			f.apply()
			if _, host := f.vm(0); host == was {
				f.t.Errorf("the guest stays\n%s", f.dump())
			}
		},
		"a termination": func(f *fleet) {
			defer f.startDriftController(driftcontrol.Options{})()
			f.spec.Instances = nil
			if f.apply(); f.rec.State().Instances.Len() != 0 {
				f.t.Errorf("the guest stays\n%s", f.dump())
			}
		},
		"a restore": func(f *fleet) {
			if f.do(restoreLatest); f.lastOperation(state.RebuildOrRestore).Phase != state.Done {
				f.t.Error(f.dump())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			duringUpload(t, func(f *fleet, upload string) {
				work(f)
				f.wantUploading(upload)
			})
		})
	}
}

// The guest is evacuated by the first plan, and the upload goes on through another host.
func TestHostDiesDuringUpload(t *testing.T) {
	duringUpload(t, func(f *fleet, _ string) {
		_, dead := f.vm(0)
		f.killHost(dead)
		f.approve()
		time.Sleep(2 * time.Minute)
		if _, host := f.vm(0); host == dead || f.lastOperation(state.Migrate).Phase != state.Done {
			f.t.Errorf("the guest isn't evacuated\n%s", f.dump())
		}
	})
}

func TestNextLeaderUploadsWithoutTheGuest(t *testing.T) {
	duringUpload(t, func(f *fleet, _ string) {
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		before, _ := f.vm(0)
		f.kill()
		f.startController()
		time.Sleep(time.Minute)
		if now, _ := f.vm(0); now.Host != before.Host || now.Generation != before.Generation {
			f.t.Errorf("the guest is %+v, and was %+v", now, before)
		}
	})
}

// Further backups are made during an upload, but only the newest waits to be sent. A deletion waits too, and says why.
func TestBackupsDoNotPileUpBehindAnUpload(t *testing.T) {
	duringUpload(t, func(f *fleet, upload string) {
		var ids []string
		for range 3 {
			f.asks = []plan.Ask{backUp}
			ids = append(ids, f.approve()[0])
			time.Sleep(time.Minute)
		}
		st := f.rec.State()
		skipped, _ := st.Operations.Get(ids[1])
		if st.Backups.Len() != 6 || st.OpenOperations() != 2 || !strings.Contains(skipped.Error, "not copied off site") {
			f.t.Fatalf("%d backups\n%s", st.Backups.Len(), f.dump())
		}
		in, _ := f.vm(0)
		f.asks = []plan.Ask{{Action: plan.AskDiscardBackup, Instance: st.BackupsOf(in.UUID)[4].Address()}}
		id := f.approve()[0]
		time.Sleep(time.Minute)
		discard, _ := f.rec.State().Operations.Get(id)
		if why := f.rec.State().WhyBackupWaits(discard); !strings.Contains(why, "uploads or prunes") {
			f.t.Errorf("the deletion waits because %q\n%s", why, f.dump())
		}
		f.wantUploading(upload)
		f.must(f.c.AwaitOperations(f.t.Context(), []string{id}))
		if discard, _ = f.rec.State().Operations.Get(id); discard.Phase != state.Done {
			f.t.Errorf("the deletion is %s", discard.Phase)
		}
	})
}

func TestUploadLeavesNeighboursAlone(t *testing.T) {
	duringUpload(t, func(f *fleet, upload string) {
		defer f.startDriftController(driftcontrol.Options{})()
		first, host := f.vm(0)
		other := f.spec.Instances[0]
		other.Address, other.Name, other.Host, other.Attach = "instance.other", "other", first.Host, nil
		other.Backup = &spec.Backup{Interval: 3 * time.Minute, Keep: 1, Folder: "daily"}
		f.spec.Instances = append(f.spec.Instances, other)
		f.apply()
		time.Sleep(4 * time.Minute)
		in, _ := f.rec.State().Instances.Get("instance.other")
		made := f.rec.State().BackupsOf(in.UUID)
		if len(made) != 1 {
			f.t.Fatalf("the neighbour on kvm%d has %d backups\n%s", host, len(made), f.dump())
		}
		f.spec.Instances[1].Backup = nil
		f.apply()
		f.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: made[0].Address()})
		f.wantKept(made[0], false)
		f.wantUploading(upload)
	})
}

func TestScheduledBackupGivesWay(t *testing.T) {
	for name, work := range map[string]func(*fleet){
		"a crash":  (*fleet).wantRestart,
		"a reboot": func(f *fleet) { f.do(askVM(plan.AskReboot)) },
		"a drain":  func(f *fleet) { f.setMode(1, spec.ModeDrain); f.apply() },
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Interval: time.Hour, Keep: 1, Folder: "daily"}, func(f *fleet) {
				defer f.startDriftController(driftcontrol.Options{})()
				f.must(f.world.Do("delay * StreamDisks 5h"))
				time.Sleep(12 * time.Minute)
				f.world.ClearFaults("")
				reading, begun := f.backups(state.Running), time.Now()
				work(f)
				if took := time.Since(begun); len(reading) != 1 || took > 3*time.Minute {
					f.t.Fatalf("it took %s\n%s", took, f.dump())
				}
				time.Sleep(30 * time.Second)
				op, _ := f.rec.State().Operations.Get(reading[0].ID)
				if op.Phase != state.Revoked || !op.GaveWay() || f.rec.State().Backups.Len() != 1 {
					f.t.Errorf("the backup isn't made again at once\n%s", f.dump())
				}
				f.checkBackupFiles()
			})
		})
	}
}

// Between reading and recording, the guest is free. An interruption fails the backup, and freezes nothing.
func TestInterruptionWhileStoring(t *testing.T) {
	for name, interrupt := range map[string]func(*fleet){
		"a new leader": func(f *fleet) { f.kill(); f.startController() },
		"a dead host": func(f *fleet) {
			f.killHost(1)
			f.approve()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(f *fleet) {
				f.must(f.world.Do("delay * UploadVolume 1h")) // of the manifest
				f.asks = []plan.Ask{backUp}
				id := f.approve()[0]
				time.Sleep(30 * time.Second)
				f.world.ClearFaults("")
				if op, _ := f.rec.State().Operations.Get(id); !op.IsStoring() ||
					f.rec.State().Busy(op.BackedUp()) != nil {
					f.t.Fatal(f.dump())
				}
				interrupt(f)
				time.Sleep(10 * time.Minute)
				op, _ := f.rec.State().Operations.Get(id)
				if in, _ := f.vm(0); op.Phase != state.Failed || in.Phase != state.Active ||
					f.rec.State().Backups.Len() > 0 {
					f.t.Fatal(f.dump())
				}
				if f.world.HostTruth("kvm1").Condition == sim.Up {
					if f.apply(); f.kindsOfBackups() != "F" {
						f.t.Errorf("it isn't due again\n%s", f.dump())
					}
					f.checkPlanEmpty()
				}
			})
		})
	}
}

// A backup that dies between reading and storing leaves no file, and the next one removes its bitmap.
func TestBitmapsDoNotPileUp(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, FullEvery: 3, Pool: "pool.vms"}, func(f *fleet) {
		f.backUpNow()
		parent := f.backUpNow()
		for range 3 {
			f.asks = []plan.Ask{backUp}
			f.must(f.world.Do("fail * UploadVolume err=nospace")) // of the manifest
			f.apply()
			f.world.ClearFaults("")
			if op := f.lastOperation(state.SnapshotOrBackup); op.Phase != state.Failed || op.Backup.Released == nil {
				f.t.Fatal(f.dump())
			}
			time.Sleep(25 * time.Hour)
		}
		b := f.backUpNow()
		f.wantMarks(parent, b)
		if b.Parent != parent.ID {
			f.t.Errorf("the backups are %q", f.kindsOfBackups())
		}
		f.wantMarks(f.backUpNow())
		f.checkConverged()
	})
}

// wantMarks expects the root disk to have the bitmaps of these backups, and no others.
func (f *fleet) wantMarks(of ...*state.Backup) {
	f.t.Helper()
	var got, want []string
	for _, b := range of {
		want = append(want, hypervisor.MarkPrefix+b.ID)
	}
	for _, v := range f.world.Truth().Disks {
		got = append(got, strings.Fields(v.Marks)...)
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the bitmaps are %q, want %q", got, want)
	}
}
