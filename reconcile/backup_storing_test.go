package reconcile_test

import (
	"errors"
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
func withNAS(t *testing.T, test func(*lab)) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, Pool: l.addPoolOfTheOtherKind()}
		l.apply()
		test(l)
	})
}

// beginStoring returns a backup whose compression into the NAS takes an hour.
func (l *lab) beginStoring() (id string) {
	l.t.Helper()
	l.must(l.world.Do("delay * CopyVolume 1h"))
	l.asks = []plan.Ask{backUp}
	id = l.approve()[0]
	time.Sleep(30 * time.Second)
	l.world.ClearFaults("")
	if op, _ := l.rec.State().Operations.Get(id); !op.IsStoring() {
		l.t.Fatal(l.dump())
	}
	return id
}

func TestNASHangsWhileABackupIsCompressed(t *testing.T) {
	withNAS(t, func(l *lab) {
		id := l.beginStoring()
		defer l.startDriftController(driftcontrol.Options{})()
		l.world.SetPoolHung("kvm1", "/srv/other", true)
		l.wantRestart()
		time.Sleep(5 * time.Minute)
		if op, _ := l.rec.State().Operations.Get(id); op.Phase != state.Failed || !strings.Contains(op.Error, "hangs") {
			l.t.Errorf("the backup doesn't fail for its pool\n%s", l.dump())
		}
		for _, d := range l.world.Truth().Disks {
			if strings.Contains(d.Name, "-scratch-") {
				l.t.Errorf("%s is left beside the guest's disk", d.Path)
			}
		}
	})
}

// The host may still be writing a file whose copy can't be ended.
func TestFailedBackupLeavesItsTrashAlone(t *testing.T) {
	withNAS(t, func(l *lab) {
		l.beginStoring()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EndCopy"})
		l.cancelOpen()
		time.Sleep(5 * time.Minute)
		inStore := 0
		for _, trash := range l.rec.State().Trash.All() {
			for _, d := range trash.Disks {
				inStore += strings.Count(d.Path, "/srv/other/")
				if _, err := l.world.ReadFile("kvm1", d.Path); err != nil {
					l.t.Errorf("a file of the trash is deleted: %v", err)
				}
			}
		}
		if inStore == 0 || l.rec.State().OpenOperations() > 0 {
			l.t.Errorf("the backup goes on, or has trashed nothing in its store\n%s", l.dump())
		}
	})
}

func TestGuestLeavesWhileItsBackupIsCompressed(t *testing.T) {
	withNAS(t, func(l *lab) {
		id := l.beginStoring()
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(5 * time.Minute)
		if _, host := l.vm(0); host != 2 {
			l.t.Fatalf("the drain waits\n%s", l.dump())
		}
		l.must(l.c.AwaitOperations(l.t.Context(), []string{id}))
		l.do(restoreLatest)
		l.checkConverged()
	})
}

func TestPruningLeavesARemovedHostAlone(t *testing.T) {
	withNAS(t, func(l *lab) {
		old := l.backUpNow()
		l.setMode(1, spec.ModeDrain)
		l.apply()
		l.spec.Hosts = l.spec.Hosts[1:]
		l.apply()
		l.backUpNow()
		if _, kept := l.rec.State().Backups.Get(old.ID); kept {
			l.t.Errorf("%s isn't pruned", old.ID)
		}
		if claim, err := l.openHost(1).GetClaim(l.t.Context()); !errors.Is(err, hypervisor.ErrNotFound) {
			l.t.Errorf("the host that has left has the claim %+v: %v", claim, err)
		}
	})
}

func TestCancelDuringTheReleaseEndsOnlyTheBackup(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.backUpNow()
		l.backUpNow()
		l.must(l.world.Do("delay * DropMarks 50s"))
		l.asks = []plan.Ask{backUp}
		l.approve()
		time.Sleep(30 * time.Second)
		l.world.ClearFaults("")
		l.cancelOpen()
		time.Sleep(5 * time.Minute)
		if len(l.ran) > 0 || l.rec.State().OpenOperations() > 0 {
			l.t.Fatalf("the controller has stopped, or the backup goes on\n%s", l.dump())
		}
		l.backUpNow()
	})
}
