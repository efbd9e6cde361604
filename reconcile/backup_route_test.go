package reconcile_test

import (
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// scratchPools returns the pools that have temporary files of a backup.
func (l *lab) scratchPools() (pools []string) {
	for _, d := range l.world.Truth().Disks {
		if strings.Contains(d.Name, "-scratch-") && !slices.Contains(pools, path.Dir(d.Path)) {
			pools = append(pools, path.Dir(d.Path))
		}
	}
	return pools
}

// backUpThrough makes a backup, and checks which pool has its temporary files while the disks are read.
func (l *poolLab) backUpThrough(pool string) *state.Backup {
	l.t.Helper()
	defer l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "BackUpDisks", After: time.Minute})()
	var during atomic.Value
	time.AfterFunc(30*time.Second, func() { during.Store(strings.Join(l.scratchPools(), " ")) })
	b := l.backUpNow()
	if after := l.scratchPools(); during.Load() != pool || len(after) > 0 {
		l.t.Errorf("temporary files were in %q, and stay in %q; want them in %s\n%s", during.Load(), after, pool, l.dump())
	}
	return b
}

func TestRunningGuestNeverWritesToThePoolOfItsBackups(t *testing.T) {
	for _, kind := range []string{"own", "lvm", "rbd"} {
		backingUpIntoPool(t, []string{kind, "nfs"}, func(l *poolLab) {
			l.settle("create")
			for range 2 {
				if b := l.backUpThrough(state.DefaultPool); !b.IsPlain() {
					l.t.Errorf("the backup of a guest in %s has passed the controller", kind)
				}
			}
		})
	}
}

func TestBackupWithoutRoomBesideTheDisks(t *testing.T) {
	backingUpIntoPool(t, []string{"san", "nfs"}, func(l *poolLab) {
		l.spec.Hosts[0].Capacity.Disk, l.spec.Volumes[0].Size = 1024, 490
		l.spec.Instances[0].Backup.Keep = 9
		l.settle("create")
		if b := l.backUpThrough(state.DefaultPool); b.IsPlain() {
			l.t.Errorf("the disks don't fit, but the backup is %+v", b)
		}
		saved := l.writeAll(7)
		if b := l.backUpThrough(state.DefaultPool); !b.IsPlain() || b.Parent == "" {
			l.t.Errorf("the changes fit, but the backup is %+v", b)
		}
		l.writeAll(8)
		l.do(restoreLatest)
		l.checkSees("in the chain", saved)

		l.spec.Instances[0].State = spec.Stopped
		l.spec.Instances[0].Backup.FullEvery = 1
		l.apply()
		if b := l.backUpThrough(state.DefaultPool); b.IsPlain() {
			l.t.Errorf("the disks of the stopped guest don't fit, but the backup is %+v", b)
		}
	})
}

func TestNextLeaderDeletesTheCopiesBesideTheDisks(t *testing.T) {
	for _, method := range []string{"BackUpDisks", "CopyVolume"} {
		backingUpIntoPool(t, []string{"own", "nfs"}, func(l *poolLab) {
			l.settle("create")
			l.world.Inject(sim.Fault{Kind: sim.Delay, Method: method, After: time.Hour, Times: 1})
			l.asks = append(l.asks, backUp)
			l.approve()
			time.Sleep(time.Minute)
			if len(l.scratchPools()) == 0 {
				l.t.Fatalf("there are no temporary files during %s", method)
			}
			l.kill()
			l.startController()
			l.apply()
			want := state.Done
			if method == "CopyVolume" { // The guest is released, so the backup can't begin again.
				want = state.Failed
			}
			if op := l.lastOperation(state.TakeSnapshot); op.Phase != want || len(l.scratchPools()) > 0 {
				l.t.Errorf("temporary files are in %q\n%s", l.scratchPools(), l.dump())
			}
		})
	}
}

func TestBackupEndsWhenNobodyKnowsTheRoomThatItsGuestNeeds(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 2 * time.Hour})
		time.AfterFunc(time.Minute, func() { l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EnsurePool"}) })
		l.do(backUp)
		l.wantLastFailure(state.TakeSnapshot, "doesn't tell how much room pool /srv/vms has left")
	})
}
