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
func (f *fleet) scratchPools() (pools []string) {
	for _, d := range f.world.Truth().Disks {
		if strings.Contains(d.Name, "-scratch-") && !slices.Contains(pools, path.Dir(d.Path)) {
			pools = append(pools, path.Dir(d.Path))
		}
	}
	return pools
}

// backUpThrough makes a backup, and checks which pool has its temporary files while the disks are read.
func (f *poolFleet) backUpThrough(pool string) *state.Backup {
	f.t.Helper()
	defer f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "BackUpDisks", After: time.Minute})()
	var during atomic.Value
	time.AfterFunc(30*time.Second, func() { during.Store(strings.Join(f.scratchPools(), " ")) })
	b := f.backUpNow()
	if after := f.scratchPools(); during.Load() != pool || len(after) > 0 {
		f.t.Errorf("temporary files were in %q, and stay in %q; want them in %s\n%s", during.Load(), after, pool, f.dump())
	}
	return b
}

func TestRunningGuestNeverWritesToThePoolOfItsBackups(t *testing.T) {
	for _, kind := range []string{"own", "lvm", "rbd"} {
		backingUpIntoPool(t, []string{kind, "nfs"}, func(f *poolFleet) {
			f.settle("create")
			for range 2 {
				if b := f.backUpThrough(state.DefaultPool); !b.IsPlain() {
					f.t.Errorf("the backup of a guest in %s has passed the controller", kind)
				}
			}
		})
	}
}

func TestBackupWithoutRoomBesideTheDisks(t *testing.T) {
	backingUpIntoPool(t, []string{"san", "nfs"}, func(f *poolFleet) {
		f.spec.Hosts[0].Capacity.Disk, f.spec.Volumes[0].Size = 1024, 490
		f.spec.Instances[0].Backup.Keep = 9
		f.settle("create")
		if b := f.backUpThrough(state.DefaultPool); b.IsPlain() {
			f.t.Errorf("the disks don't fit, but the backup is %+v", b)
		}
		saved := f.writeAll(7)
		if b := f.backUpThrough(state.DefaultPool); !b.IsPlain() || b.Parent == "" {
			f.t.Errorf("the changes fit, but the backup is %+v", b)
		}
		f.writeAll(8)
		f.do(restoreLatest)
		f.checkSees("in the chain", saved)

		f.spec.Instances[0].State = spec.Stopped
		f.spec.Instances[0].Backup.FullEvery = 1
		f.apply()
		if b := f.backUpThrough(state.DefaultPool); b.IsPlain() {
			f.t.Errorf("the disks of the stopped guest don't fit, but the backup is %+v", b)
		}
	})
}

func TestNextLeaderDeletesTheCopiesBesideTheDisks(t *testing.T) {
	for _, method := range []string{"BackUpDisks", "CopyVolume"} {
		backingUpIntoPool(t, []string{"own", "nfs"}, func(f *poolFleet) {
			f.settle("create")
			f.world.Inject(sim.Fault{Kind: sim.Delay, Method: method, After: time.Hour, Times: 1})
			f.asks = append(f.asks, backUp)
			f.approve()
			time.Sleep(time.Minute)
			if len(f.scratchPools()) == 0 {
				f.t.Fatalf("there are no temporary files during %s", method)
			}
			f.kill()
			f.startController()
			f.apply()
			want := state.Done
			if method == "CopyVolume" { // The guest is released, so the backup can't begin again.
				want = state.Failed
			}
			if op := f.lastOperation(state.SnapshotOrBackup); op.Phase != want || len(f.scratchPools()) > 0 {
				f.t.Errorf("temporary files are in %q\n%s", f.scratchPools(), f.dump())
			}
		})
	}
}

func TestBackupEndsWhenNobodyKnowsTheRoomThatItsGuestNeeds(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DownloadVolume", After: 2 * time.Hour})
		time.AfterFunc(time.Minute, func() { f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EnsurePool"}) })
		f.do(backUp)
		f.wantLastFailure(state.SnapshotOrBackup, "doesn't tell how much room pool /srv/vms has left")
	})
}
