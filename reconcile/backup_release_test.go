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
func duringUpload(t *testing.T, test func(l *lab, upload string)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		var slow atomic.Bool
		l.opts.Trace = func(_ state.Operation, step string, _ operation.TracePoint) {
			if step == "copy" && slow.Swap(false) {
				l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: uploadTime})
			}
		}
		l.startController()
		defer func() { l.kill() }()
		offsite(spec.Backup{Pool: "pool.vms", CopyTo: "bucket.far"})(l)
		slow.Store(true)
		l.asks = []plan.Ask{backUp}
		id := l.approve()[0]
		time.Sleep(time.Minute)
		l.world.ClearFaults("")
		l.wantUploading(id)
		test(l, id)
		l.must(l.c.AwaitOperations(t.Context(), []string{id}))
		op, _ := l.rec.State().Operations.Get(id)
		if op.Phase != state.Done || op.Instance == "" {
			t.Fatalf("the backup ends as %+v\n%s", op, l.dump())
		}
		time.Sleep(time.Minute)
		var newest *state.Backup
		for _, b := range l.rec.State().Backups.All() {
			if newest == nil || b.At.After(newest.At) {
				newest = b
			}
		}
		l.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: newest.Address()})
		if !newest.HasManagedCopy() || l.lastOperation(state.TendBackups).Phase != state.Done {
			t.Errorf("the newest backup is %+v\n%s", newest, l.dump())
		}
	})
}

func (l *lab) wantUploading(id string) {
	l.t.Helper()
	if op, _ := l.rec.State().Operations.Get(id); !op.IsStored() {
		l.t.Fatalf("%s is not uploading\n%s", id, l.dump())
	}
}

// wantRestart kills the first guest, and expects the drift controller to start it within a minute.
func (l *lab) wantRestart() {
	l.t.Helper()
	in, host := l.vm(0)
	l.must(l.openHost(host).DestroyDomain(l.t.Context(), in.UUID))
	if time.Sleep(time.Minute); l.powerOf(in.UUID) != hypervisor.PowerRunning {
		l.t.Fatalf("the guest stays off\n%s", l.dump())
	}
}

func TestUploadHoldsUpNothing(t *testing.T) {
	for name, work := range map[string]func(*lab){
		"a crash": func(l *lab) {
			defer l.startDriftController(driftcontrol.Options{})()
			l.wantRestart()
		},
		"a drain": func(l *lab) {
			defer l.startDriftController(driftcontrol.Options{})()
			_, was := l.vm(0)
			l.setMode(was, spec.ModeDrain)
			l.apply()
			if _, host := l.vm(0); host == was {
				l.t.Errorf("the guest stays\n%s", l.dump())
			}
		},
		"a termination": func(l *lab) {
			defer l.startDriftController(driftcontrol.Options{})()
			l.spec.Instances = nil
			if l.apply(); l.rec.State().Instances.Len() != 0 {
				l.t.Errorf("the guest stays\n%s", l.dump())
			}
		},
		"a restore": func(l *lab) {
			if l.do(restoreLatest); l.lastOperation(state.Rebuild).Phase != state.Done {
				l.t.Error(l.dump())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			duringUpload(t, func(l *lab, upload string) {
				work(l)
				l.wantUploading(upload)
			})
		})
	}
}

// The guest is evacuated by the first plan, and the upload goes on through another host.
func TestHostDiesDuringUpload(t *testing.T) {
	duringUpload(t, func(l *lab, _ string) {
		_, dead := l.vm(0)
		l.killHost(dead)
		l.approve()
		time.Sleep(2 * time.Minute)
		if _, host := l.vm(0); host == dead || l.lastOperation(state.Migrate).Phase != state.Done {
			l.t.Errorf("the guest isn't evacuated\n%s", l.dump())
		}
	})
}

func TestNextLeaderUploadsWithoutTheGuest(t *testing.T) {
	duringUpload(t, func(l *lab, _ string) {
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		before, _ := l.vm(0)
		l.kill()
		l.startController()
		time.Sleep(time.Minute)
		if now, _ := l.vm(0); now.Host != before.Host || now.Generation != before.Generation {
			l.t.Errorf("the guest is %+v, and was %+v", now, before)
		}
	})
}

// Further backups are made during an upload, but only the newest waits to be sent. A deletion waits too, and says why.
func TestBackupsDoNotPileUpBehindAnUpload(t *testing.T) {
	duringUpload(t, func(l *lab, upload string) {
		var ids []string
		for range 3 {
			l.asks = []plan.Ask{backUp}
			ids = append(ids, l.approve()[0])
			time.Sleep(time.Minute)
		}
		st := l.rec.State()
		skipped, _ := st.Operations.Get(ids[1])
		if st.Backups.Len() != 6 || st.OpenOperations() != 2 || !strings.Contains(skipped.Error, "not copied off site") {
			l.t.Fatalf("%d backups\n%s", st.Backups.Len(), l.dump())
		}
		in, _ := l.vm(0)
		l.asks = []plan.Ask{{Action: plan.AskDiscardBackup, Instance: st.BackupsOf(in.UUID)[4].Address()}}
		id := l.approve()[0]
		time.Sleep(time.Minute)
		discard, _ := l.rec.State().Operations.Get(id)
		if why := l.rec.State().WhyBackupWaits(discard); !strings.Contains(why, "uploads or prunes") {
			l.t.Errorf("the deletion waits because %q\n%s", why, l.dump())
		}
		l.wantUploading(upload)
		l.must(l.c.AwaitOperations(l.t.Context(), []string{id}))
		if discard, _ = l.rec.State().Operations.Get(id); discard.Phase != state.Done {
			l.t.Errorf("the deletion is %s", discard.Phase)
		}
	})
}

func TestUploadLeavesNeighboursAlone(t *testing.T) {
	duringUpload(t, func(l *lab, upload string) {
		defer l.startDriftController(driftcontrol.Options{})()
		first, host := l.vm(0)
		other := l.spec.Instances[0]
		other.Address, other.Name, other.Host, other.Attach = "instance.other", "other", first.Host, nil
		other.Backup = &spec.Backup{Interval: 3 * time.Minute, Keep: 1, Folder: "daily"}
		l.spec.Instances = append(l.spec.Instances, other)
		l.apply()
		time.Sleep(4 * time.Minute)
		in, _ := l.rec.State().Instances.Get("instance.other")
		made := l.rec.State().BackupsOf(in.UUID)
		if len(made) != 1 {
			l.t.Fatalf("the neighbour on kvm%d has %d backups\n%s", host, len(made), l.dump())
		}
		l.spec.Instances[1].Backup = nil
		l.apply()
		l.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: made[0].Address()})
		l.wantKept(made[0], false)
		l.wantUploading(upload)
	})
}

func TestScheduledBackupGivesWay(t *testing.T) {
	for name, work := range map[string]func(*lab){
		"a crash":  (*lab).wantRestart,
		"a reboot": func(l *lab) { l.do(askVM(plan.AskReboot)) },
		"a drain":  func(l *lab) { l.setMode(1, spec.ModeDrain); l.apply() },
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Interval: time.Hour, Keep: 1, Folder: "daily"}, func(l *lab) {
				defer l.startDriftController(driftcontrol.Options{})()
				l.must(l.world.Do("delay * StreamDisks 5h"))
				time.Sleep(12 * time.Minute)
				l.world.ClearFaults("")
				reading, begun := l.backups(state.Running), time.Now()
				work(l)
				if took := time.Since(begun); len(reading) != 1 || took > 3*time.Minute {
					l.t.Fatalf("it took %s\n%s", took, l.dump())
				}
				time.Sleep(30 * time.Second)
				op, _ := l.rec.State().Operations.Get(reading[0].ID)
				if op.Phase != state.Revoked || !op.GaveWay() || l.rec.State().Backups.Len() != 1 {
					l.t.Errorf("the backup isn't made again at once\n%s", l.dump())
				}
				l.checkBackupFiles()
			})
		})
	}
}

// Between reading and recording, the guest is free. An interruption fails the backup, and freezes nothing.
func TestInterruptionWhileStoring(t *testing.T) {
	for name, interrupt := range map[string]func(*lab){
		"a new leader": func(l *lab) { l.kill(); l.startController() },
		"a dead host": func(l *lab) {
			l.killHost(1)
			l.approve()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 1, Pool: "pool.vms"}, func(l *lab) {
				l.must(l.world.Do("delay * UploadVolume 1h")) // of the manifest
				l.asks = []plan.Ask{backUp}
				id := l.approve()[0]
				time.Sleep(30 * time.Second)
				l.world.ClearFaults("")
				if op, _ := l.rec.State().Operations.Get(id); !op.IsStoring() ||
					l.rec.State().Busy(op.BackedUp()) != nil {
					l.t.Fatal(l.dump())
				}
				interrupt(l)
				time.Sleep(10 * time.Minute)
				op, _ := l.rec.State().Operations.Get(id)
				if in, _ := l.vm(0); op.Phase != state.Failed || in.Phase != state.Active ||
					l.rec.State().Backups.Len() > 0 {
					l.t.Fatal(l.dump())
				}
				if l.world.HostTruth("kvm1").Condition == sim.Up {
					if l.apply(); l.kindsOfBackups() != "F" {
						l.t.Errorf("it isn't due again\n%s", l.dump())
					}
					l.checkPlanEmpty()
				}
			})
		})
	}
}

// A backup that dies between reading and storing leaves no file, and the next one removes its bitmap.
func TestBitmapsDoNotPileUp(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, FullEvery: 3, Pool: "pool.vms"}, func(l *lab) {
		l.backUpNow()
		parent := l.backUpNow()
		for range 3 {
			l.asks = []plan.Ask{backUp}
			l.must(l.world.Do("fail * UploadVolume err=nospace")) // of the manifest
			l.apply()
			l.world.ClearFaults("")
			if op := l.lastOperation(state.TakeSnapshot); op.Phase != state.Failed || op.Backup.Released == nil {
				l.t.Fatal(l.dump())
			}
			time.Sleep(25 * time.Hour)
		}
		b := l.backUpNow()
		l.wantMarks(parent, b)
		if b.Parent != parent.ID {
			l.t.Errorf("the backups are %q", l.kindsOfBackups())
		}
		l.wantMarks(l.backUpNow())
		l.checkConverged()
	})
}

// wantMarks expects the root disk to have the bitmaps of these backups, and no others.
func (l *lab) wantMarks(of ...*state.Backup) {
	l.t.Helper()
	var got, want []string
	for _, b := range of {
		want = append(want, hypervisor.MarkPrefix+b.ID)
	}
	for _, v := range l.world.Truth().Disks {
		got = append(got, strings.Fields(v.Marks)...)
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("the bitmaps are %q, want %q", got, want)
	}
}
