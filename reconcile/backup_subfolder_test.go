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
func (l *lab) wantAtTop(files, subfolders int) {
	l.t.Helper()
	volumes, err := l.openHost(1).ListVolumes(l.t.Context(), hypervisor.Pool{Path: "/srv/vms"})
	l.must(err)
	for _, v := range volumes {
		if hypervisor.IsSubfolder(v.Name) {
			subfolders--
		} else if strings.HasPrefix(v.Name, "np-backup-") {
			files--
		}
	}
	if files != 0 || subfolders != 0 {
		l.t.Errorf("the pool lacks %d files and %d subfolders: %+v", files, subfolders, volumes)
	}
}

func TestSubfolderComesAndGoesWithItsBackups(t *testing.T) {
	withRules(t, spec.Backup{Keep: 1, FullEvery: 2, Pool: "pool.vms"}, func(l *lab) {
		mend := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Err: hypervisor.ErrRefused})
		l.do(backUp)
		l.wantAtTop(0, 0)
		mend()
		for range 3 {
			l.backUpNow()
		}
		l.wantAtTop(0, 1)
		last := l.rec.State().BackupsOf(l.only().UUID)
		if len(last) != 1 || !strings.HasSuffix(last[0].Store.Dir, "-"+l.only().UUID[:8]) {
			l.t.Fatalf("the backups are %+v", last)
		}
		l.do(plan.Ask{Action: plan.AskScanBackups, Instance: "pool.vms", Host: l.only().Host})
		if now, _ := l.rec.State().Backups.Get(last[0].ID); now.Damage != "" || now.Store != last[0].Store {
			l.t.Errorf("a scan makes it %+v", now)
		}
		l.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: last[0].Address()})
		l.wantAtTop(0, 0)
	})
}

// afterUpgrade runs a test on a guest that has made backups into its pool with a release before subfolders.
func afterUpgrade(t *testing.T, rules spec.Backup, before, after func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		rules.Interval, rules.Pool = 1000*time.Hour, "pool.vms"
		l.spec.Instances[0].Backup = &rules
		l.applyOnFirst()
		before(l)
		l.moveBackupsToTop()
		after(l)
	})
}

// moveBackupsToTop takes all backups out of their one subfolder.
func (l *lab) moveBackupsToTop() {
	ctx, h, store := l.t.Context(), l.openHost(1), l.rec.State().BackupsOf(l.only().UUID)[0].Store
	top, sub := disk.HostPool(store.Pool), disk.HostPool(store.Subpool())
	files, err := h.ListVolumes(ctx, sub)
	l.must(err)
	for _, f := range files {
		var content bytes.Buffer
		l.must(h.DownloadVolume(ctx, sub, f.Name, &content, func(int64) {}))
		_, err := h.CreateVolume(ctx, top, hypervisor.VolumeSpec{Name: f.Name, Format: f.Format, Bytes: f.Bytes})
		l.must(err)
		l.must(h.UploadVolume(ctx, top, f.Name, &content, int64(content.Len()), func(int64) {}))
		l.must(h.DeleteVolume(ctx, sub, f.Name))
	}
	l.must(h.DeleteVolume(ctx, top, store.Dir))
	l.rewriteRecord(func(st *state.State) {
		for _, b := range st.Backups.All() {
			b.Store.Dir = ""
		}
	})
}

func TestChainAtTheTopOfAPoolGoesOnAndIsPrunedThere(t *testing.T) {
	afterUpgrade(t, spec.Backup{Keep: 1, FullEvery: 2}, func(l *lab) { l.backUpNow() }, func(l *lab) {
		written := l.writeAll(1)
		if b := l.backUpNow(); b.Parent == "" {
			l.t.Errorf("the chain has ended: %s", b.WhyFull())
		}
		l.wantAtTop(4, 0)
		l.writeAll(2)
		l.do(restoreLatest)
		l.checkSees("after the restore", written)
		l.backUpNow()
		l.wantAtTop(0, 1)
	})
}

func TestGuestWithoutIncrementsLeavesTheTopOfItsPool(t *testing.T) {
	afterUpgrade(t, spec.Backup{Keep: 7, FullEvery: 1}, func(l *lab) {
		for range 3 {
			l.backUpNow()
		}
		l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 7, FullEvery: 7, Pool: "pool.vms"}
		l.apply()
	}, func(l *lab) {
		made := []*state.Backup{l.backUpNow(), l.backUpNow()}
		if made[0].Parent != "" || slices.ContainsFunc(made, func(b *state.Backup) bool { return b.Store.Dir == "" }) {
			l.t.Errorf("the backups are %+v and %+v", made[0], made[1])
		}
	})
}
