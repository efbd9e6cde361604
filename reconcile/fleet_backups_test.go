package reconcile_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These make, find and damage backups and replicas.

// backups lists the operations that made, or should have made, backups, in the order in which they began.
func (f *fleet) backups(phase state.Phase) (all []*state.Operation) {
	for _, op := range f.rec.State().Operations.All() {
		if op.IsScheduledCopy() && op.Phase == phase {
			all = append(all, op)
		}
	}
	slices.SortFunc(all, func(a, b *state.Operation) int { return a.Started.Compare(b.Started) })
	return all
}

// keepBackups gives the only instance a backup block, and applies it.
func (f *fleet) keepBackups() {
	f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Folder: "daily"}
	f.apply()
}

// kindsOfBackups describes the recorded backups, the oldest first: a letter for each disk, F if it is full.
func (f *fleet) kindsOfBackups() string {
	in, _ := f.rec.State().Instances.Get(string(f.spec.Instances[0].Address))
	var all []string
	for _, b := range slices.Backward(f.rec.State().BackupsOf(in.UUID)) {
		kinds := ""
		for _, d := range b.Disks {
			kinds += map[bool]string{true: "i", false: "F"}[d.Incremental]
		}
		all = append(all, kinds)
	}
	return strings.Join(all, " ")
}

// checkBackupFiles checks that the folder and the bucket have the files of the recorded backups and no others.
func (f *fleet) checkBackupFiles() {
	f.t.Helper()
	want := 0
	for _, b := range f.rec.State().Backups.All() {
		for _, where := range b.Places() {
			if !where.InPool() {
				want += len(b.Stems()) + 1
			}
			if !where.InPool() && b.Hold != nil {
				want++
			}
		}
		for _, p := range backup.DiskFilesOf(b) { // Copies get no lists.
			if p.Sums != "" && !b.Store.InPool() {
				want++
			}
		}
	}
	near, _ := filepath.Glob(filepath.Join(f.opts.Backups.Root, "daily", "*"))
	far, _ := filepath.Glob(filepath.Join(f.bucketDir(), "*"))
	if files := append(near, far...); len(files) != want {
		f.t.Errorf("the backups have %d files, and the folder %q", want, files)
	}
}

func (f *fleet) bucketDir() string {
	return filepath.Join(f.opts.Backups.Root, "buckets/http/localhost/far")
}

// backUpNow makes a backup and returns it.
func (f *fleet) backUpNow() *state.Backup {
	f.t.Helper()
	f.do(backUp)
	if op := f.lastOperation(state.SnapshotOrBackup); op.Phase != state.Done {
		f.t.Fatalf("the backup has failed: %s", op.Error)
	}
	in, _ := f.vm(0)
	return f.rec.State().BackupsOf(in.UUID)[0]
}

func (f *fleet) breakBackup(b *state.Backup, damage func(disk, manifest string) error) {
	dir := filepath.Join(f.opts.Backups.Root, "daily")
	f.must(damage(filepath.Join(dir, backup.FileOf(b.PartsOf(0)[0])), filepath.Join(dir, "np-backup-"+b.ID+".json")))
}

func (f *fleet) wantKept(b *state.Backup, want bool) {
	f.t.Helper()
	if _, kept := f.rec.State().Backups.Get(b.ID); kept != want {
		f.t.Errorf("%s is kept: %v; the backups are %q", b.ID, kept, f.kindsOfBackups())
	}
}

func (f *fleet) isAnyQuiesced() bool {
	return slices.ContainsFunc(f.world.Truth().Domains, func(d sim.DomainTruth) bool { return d.Quiesced })
}

// loseSums deletes the lists of checksums, so that the next backup can compare no disk.
func (f *fleet) loseSums() {
	for _, file := range f.filesOfSums() {
		f.must(os.Remove(file))
	}
}

// backupFilesInPools returns the files of the recorded backups in pools, each after its poolPrefix.
func (f *fleet) backupFilesInPools() (files []string) {
	for id, b := range f.rec.State().Backups.All() {
		if !b.Store.InPool() {
			continue
		}
		dir := f.poolPrefix(b.Store.Pool.Shared, b.Store.Host) + b.Store.Subpool().Dir() + "/"
		suffix := map[bool]string{true: ".age"}[b.Store.Key != ""]
		files = append(files, dir+"np-backup-"+id+".json"+suffix)
		for _, p := range backup.DiskFilesOf(b) {
			files = append(files, dir+backup.FileOf(p.BackupPart)+suffix)
			if p.Sums != "" {
				files = append(files, dir+backup.SumsFile(p.BackupPart)+suffix)
			}
		}
	}
	return files
}

func (f *fleet) replicateWrites() {
	in := &f.spec.Instances[0]
	in.Replica, in.OnHostLoss = &spec.Replica{Interval: time.Minute}, spec.LossRestore
	f.apply()
	f.nextRound()
	f.writeAll(1)
	f.nextRound()
	f.writeAll(2)
}

func (f *fleet) nextRound() {
	f.t.Helper()
	time.Sleep(2 * time.Minute)
	f.must(f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {}))
}

// checkReplicasFollow runs a round, and checks that each replica then has what its guest has, and no layer is left.
func (f *fleet) checkReplicasFollow() {
	f.t.Helper()
	if f.rec.State().Replicas.Len() == 0 {
		return
	}
	time.Sleep(time.Hour)
	f.must(f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {}))
	st := f.rec.State()
	for _, r := range st.Replicas.All() {
		in, _ := st.Instances.Get(string(r.Instance))
		if st.HostMode(in.Host) == spec.ModeFenced {
			continue
		}
		if !r.Copy.Covers(st.KeptInReplica(in)) || len(in.Layers) > 0 {
			f.t.Errorf("after a round %s has the copy %+v and the layers %v", in.Address, r.Copy, in.Layers)
			continue
		}
		for _, d := range r.Copy.Disks {
			want, err := f.world.ReadFile(in.Host.Short(), d.Of)
			f.must(err)
			if got, err := f.world.ReadFile(r.Copy.Host.Short(), d.Base); err != nil || got != want {
				f.t.Errorf("the replica of %s has %v, want %v: %v", d.Of, got, want, err)
			}
		}
	}
}

func (f *fleet) replicaBase(n int) (host, file string) {
	c := f.rec.State().ReplicaOf(f.only()).Copy
	return f.hostName(c.Host), c.Disks[n].Base
}

// loseSite runs a guest in another fleet, and leaves only its backups, which l has scanned.
func (f *fleet) loseSite() lostSite {
	old := newFleet(f.t, 1, false)
	old.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
	_, err := old.rec.Propose(f.t.Context(), state.Command{Bootstrap: &state.Bootstrap{ // The matrix needs fixed UUIDs.
		ClusterID: "22222222-2222-4222-8222-222222222222", Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	f.must(err)
	old.startController()
	defer old.kill()
	guestOfSite(old)
	old.keepBackups()
	old.do(backUp)
	lost := lostSite{data: old.writeAll(1)}
	old.do(backUp)
	lost.guest, lost.tpms, lost.variables = old.only(), old.tpms(), old.firmware()
	f.apply()
	copyBackups(old, f, "daily")
	f.do(scanOf("daily"))
	return lost
}

// restoreSite makes each further approval restore that guest, as repeating the command does.
func (f *fleet) restoreSite() {
	guestOfSite(f)
	f.restoreAll = &plan.RestoreAll{From: "daily"}
}

func withBackups(f *fleet) {
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.keepBackups()
}

// withRules runs a test on one instance with a backup block.
func withRules(t *testing.T, rules spec.Backup, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.world = sim.New(sim.Options{Freeze: 10 * time.Second, GuestWrites: 2 << 20})
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		if rules.Interval == 0 {
			rules.Interval = 1000 * time.Hour
		}
		f.spec.Instances[0].Backup = &rules
		f.applyOnFirst()
		test(f)
	})
}

// copyBackups copies the files of the folder "daily" of one fleet into a folder of another.
func copyBackups(from, to *fleet, folder string) {
	files := os.DirFS(filepath.Join(from.opts.Backups.Root, "daily"))
	to.must(os.CopyFS(filepath.Join(to.opts.Backups.Root, folder), files))
}

func scanOf(folder string) plan.Ask {
	return plan.Ask{Action: plan.AskScanBackups, Instance: plan.ScannedFolder, Name: folder}
}
