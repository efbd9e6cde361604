package reconcile_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantAtTop fails unless the top of the first host's pool has that many files of backups, and that many subfolders.
func (f *fleet) wantAtTop(files, subfolders int) {
	f.t.Helper()
	volumes, err := f.openHost(1).ListVolumes(f.t.Context(), hypervisor.Pool{Path: "/srv/vms"})
	f.must(err)
	for _, v := range volumes {
		if hypervisor.IsSubfolder(v.Name) {
			subfolders--
		} else if strings.HasPrefix(v.Name, "np-backup-") {
			files--
		}
	}
	if files != 0 || subfolders != 0 {
		f.t.Errorf("the pool lacks %d files and %d subfolders: %+v", files, subfolders, volumes)
	}
}

func TestSubfolderComesAndGoesWithItsBackups(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, FullEvery: 2, Pool: "pool.vms"}, func(f *fleet) {
		mend := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Err: hypervisor.ErrRefused})
		f.do(backUp)
		f.wantAtTop(0, 0)
		mend()
		for range 3 {
			f.backUpNow()
		}
		f.wantAtTop(0, 1)
		last := f.rec.State().BackupsOf(f.only().UUID)
		if len(last) != 1 || !strings.HasSuffix(last[0].Store.Dir, "-"+f.only().UUID[:8]) {
			f.t.Fatalf("the backups are %+v", last)
		}
		f.do(plan.Ask{Action: plan.AskScanBackups, Instance: "pool.vms", Host: f.only().Host})
		if now, _ := f.rec.State().Backups.Get(last[0].ID); now.Damage != "" || now.Store != last[0].Store {
			f.t.Errorf("a scan makes it %+v", now)
		}
		f.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: last[0].Address()})
		f.wantAtTop(0, 0)
	})
}

// afterUpgrade runs a test on a guest that has made backups into its pool with a release before subfolders.
func afterUpgrade(t *testing.T, rules spec.Backup, before, after func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		rules.Interval, rules.Pool = 1000*time.Hour, "pool.vms"
		f.spec.Instances[0].Backup = &rules
		f.applyOnFirst()
		before(f)
		f.moveBackupsToTop()
		after(f)
	})
}

// moveBackupsToTop takes all backups out of their one subfolder.
func (f *fleet) moveBackupsToTop() {
	ctx, h, store := f.t.Context(), f.openHost(1), f.rec.State().BackupsOf(f.only().UUID)[0].Store
	top, sub := disk.HostPool(store.Pool), disk.HostPool(store.Subpool())
	files, err := h.ListVolumes(ctx, sub)
	f.must(err)
	for _, volume := range files {
		var content bytes.Buffer
		f.must(h.DownloadVolume(ctx, sub, volume.Name, &content, func(int64) {}))
		_, err := h.CreateVolume(ctx, top, hypervisor.VolumeSpec{Name: volume.Name, Format: volume.Format, Bytes: volume.Bytes})
		f.must(err)
		f.must(h.UploadVolume(ctx, top, volume.Name, &content, int64(content.Len()), func(int64) {}))
		f.must(h.DeleteVolume(ctx, sub, volume.Name))
	}
	f.must(h.DeleteVolume(ctx, top, store.Dir))
	f.rewriteRecord(func(st *state.State) {
		for _, b := range st.Backups.All() {
			b.Store.Dir = ""
		}
	})
}

func TestChainAtTheTopOfAPoolGoesOnAndIsPrunedThere(t *testing.T) {
	afterUpgrade(t, spec.Backup{Keep: 1, FullEvery: 2}, func(f *fleet) { f.backUpNow() }, func(f *fleet) {
		written := f.writeAll(1)
		if b := f.backUpNow(); b.Parent == "" {
			f.t.Errorf("the chain has ended: %s", b.WhyFull())
		}
		f.wantAtTop(4, 0)
		f.writeAll(2)
		f.do(restoreLatest)
		f.checkSees("after the restore", written)
		f.backUpNow()
		f.wantAtTop(0, 1)
	})
}

func TestGuestWithoutIncrementsLeavesTheTopOfItsPool(t *testing.T) {
	afterUpgrade(t, spec.Backup{Keep: 7, FullEvery: 1}, func(f *fleet) {
		for range 3 {
			f.backUpNow()
		}
		f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 7, FullEvery: 7, Pool: "pool.vms"}
		f.apply()
	}, func(f *fleet) {
		made := []*state.Backup{f.backUpNow(), f.backUpNow()}
		if made[0].Parent != "" || slices.ContainsFunc(made, func(b *state.Backup) bool { return b.Store.Dir == "" }) {
			f.t.Errorf("the backups are %+v and %+v", made[0], made[1])
		}
	})
}
