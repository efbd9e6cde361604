package reconcile_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withNAS runs a test with a guest on a local disk of kvm1, whose backups go to a shared pool.
func withNAS(t *testing.T, test func(*fleet)) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Pool: f.addPoolOfTheOtherKind()}
		f.apply()
		test(f)
	})
}

// beginStoring returns a backup whose compression into the NAS takes an hour.
func (f *fleet) beginStoring() (id string) {
	f.t.Helper()
	f.must(f.world.Do("delay * CopyVolume 1h"))
	f.asks = []plan.Ask{backUp}
	id = f.approve()[0]
	time.Sleep(30 * time.Second)
	f.world.ClearFaults("")
	if op, _ := f.rec.State().Operations.Get(id); !op.IsStoring() {
		f.t.Fatal(f.dump())
	}
	return id
}

func TestNASHangsWhileABackupIsCompressed(t *testing.T) {
	withNAS(t, func(f *fleet) {
		id := f.beginStoring()
		defer f.startDriftController(driftcontrol.Options{})()
		f.world.SetPoolHung("kvm1", "/srv/other", true)
		f.wantRestart()
		time.Sleep(5 * time.Minute)
		if op, _ := f.rec.State().Operations.Get(id); op.Phase != state.Failed || !strings.Contains(op.Error, "hangs") {
			f.t.Errorf("the backup doesn't fail for its pool\n%s", f.dump())
		}
		for _, d := range f.world.Truth().Disks {
			if strings.Contains(d.Name, "-scratch-") {
				f.t.Errorf("%s is left beside the guest's disk", d.Path)
			}
		}
	})
}

// The host may still be writing a file whose copy can't be ended.
func TestFailedBackupLeavesItsTrashAlone(t *testing.T) {
	withNAS(t, func(f *fleet) {
		f.beginStoring()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EndCopy"})
		f.cancelOpen()
		time.Sleep(5 * time.Minute)
		inStore := 0
		for _, trash := range f.rec.State().Trash.All() {
			for _, d := range trash.Disks {
				inStore += strings.Count(d.Path, "/srv/other/")
				if _, err := f.world.ReadFile("kvm1", d.Path); err != nil {
					f.t.Errorf("a file of the trash is deleted: %v", err)
				}
			}
		}
		if inStore == 0 || f.rec.State().OpenOperations() > 0 {
			f.t.Errorf("the backup goes on, or has trashed nothing in its store\n%s", f.dump())
		}
	})
}

// Only the trash asks whether a temporary copy has got users since it was given up.
func TestResumedBackupLeavesItsTrashAlone(t *testing.T) {
	withNAS(t, func(f *fleet) {
		id := f.beginStoring()
		f.kill()
		op, _ := f.rec.State().Operations.Get(id)
		in, _ := f.vm(0)
		disks := f.world.Truth().Disks
		isScratch := func(d sim.DiskTruth) bool { return strings.Contains(d.Name, "-scratch-") }
		scratch := disks[slices.IndexFunc(disks, isScratch)]
		f.mustCommit(state.Command{TrashFile: &state.TrashFile{
			Operation: id, Epoch: op.Epoch, Host: in.Host, Pool: in.Pool, Why: "it can't be deleted now",
			Disk: state.Disk{Role: "scratch", Path: scratch.Path, Format: "qcow2"},
		}})
		f.startController()
		time.Sleep(2 * time.Hour)
		if _, err := f.world.ReadFile("kvm1", scratch.Path); err != nil || f.rec.State().OpenOperations() > 0 {
			f.t.Errorf("the file in the trash: %v\n%s", err, f.dump())
		}
	})
}

func TestGuestLeavesWhileItsBackupIsCompressed(t *testing.T) {
	withNAS(t, func(f *fleet) {
		id := f.beginStoring()
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(5 * time.Minute)
		if _, host := f.vm(0); host != 2 {
			f.t.Fatalf("the drain waits\n%s", f.dump())
		}
		f.must(f.c.AwaitOperations(f.t.Context(), []string{id}))
		f.do(restoreLatest)
		f.checkConverged()
	})
}

func TestPruningLeavesARemovedHostAlone(t *testing.T) {
	withNAS(t, func(f *fleet) {
		f.spec.Instances[0].Backup.FullEvery = 1
		old := f.backUpNow()
		f.setMode(1, spec.ModeDrain)
		f.apply()
		f.spec.Hosts = f.spec.Hosts[1:]
		f.apply()
		f.backUpNow()
		if _, kept := f.rec.State().Backups.Get(old.ID); kept {
			f.t.Errorf("%s isn't pruned", old.ID)
		}
		if claim, err := f.openHost(1).GetClaim(f.t.Context()); !errors.Is(err, hypervisor.ErrNotFound) {
			f.t.Errorf("the host that has left has the claim %+v: %v", claim, err)
		}
	})
}

func TestCancelDuringTheReleaseEndsOnlyTheBackup(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.backUpNow()
		f.backUpNow()
		f.must(f.world.Do("delay * DropMarks 50s"))
		f.asks = []plan.Ask{backUp}
		f.approve()
		time.Sleep(30 * time.Second)
		f.world.ClearFaults("")
		f.cancelOpen()
		time.Sleep(5 * time.Minute)
		if len(f.ran) > 0 || f.rec.State().OpenOperations() > 0 {
			f.t.Fatalf("the controller has stopped, or the backup goes on\n%s", f.dump())
		}
		f.backUpNow()
	})
}
