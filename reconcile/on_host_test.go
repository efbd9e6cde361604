package reconcile_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// backedUpIntoPool makes a full and an incremental backup in the guest's pool.
func backedUpIntoPool(l *lab) {
	l.wantInstances(1)
	l.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Pool: "pool.vms"}
	l.apply()
	l.do(backUp)
	l.do(backUp)
}

func movedAwayFromBackups(l *lab) {
	backedUpIntoPool(l)
	l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
}

func TestHostsRestoreWhatTheyCanAndTheControllerTheRest(t *testing.T) {
	for name, fault := range map[string]sim.Fault{
		"no download": {Kind: sim.Fail, Method: "DownloadVolume"},
		"no checksum": {Kind: sim.Fail, Method: "ChecksumFile", Err: hypervisor.ErrUnsupported},
		"no route":    {Kind: sim.Fail, Method: "SendVolume"},
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 2, Pool: "pool.vms"}, func(l *lab) {
				first := l.writeAll(1)
				l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "first"})
				l.backUpNow()
				second := l.writeAll(2)
				l.backUpNow()
				l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
				remove := l.world.Inject(fault)
				l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "first"})
				l.checkSees("in the snapshot", first)
				if name == "no download" {
					remove() // A backup has a manifest to read.
				}
				l.do(restoreLatest)
				steps := strings.Join(l.lastOperation(state.Rebuild).Steps, " ")
				if sent := strings.Count(steps, "passed "); (sent == 2) == (name == "no route") {
					l.t.Errorf("the hosts have sent %d files", sent)
				}
				l.checkSees("in the backup", second)
			})
		})
	}
}

func TestChangedFileInAPoolDisplacesNoGoodOne(t *testing.T) {
	withRules(t, spec.Backup{Keep: 2, FullEvery: 1, Pool: "pool.vms"}, func(l *lab) {
		good, broken := l.backUpNow(), l.backUpNow()
		h, name := l.openHost(1), backup.PlainFile(broken.ID, 0)
		pool := hypervisor.Pool{Path: broken.Store.Subpool().Path}
		var file bytes.Buffer
		l.must(h.DownloadVolume(l.t.Context(), pool, name, &file, nil))
		file.Bytes()[700] ^= 1
		time.Sleep(time.Second)
		l.must(h.UploadVolume(l.t.Context(), pool, name, &file, int64(file.Len()), nil))
		l.backUpNow()
		l.wantKept(good, true)
	})
}

// backupFilesInPools returns the files of the recorded backups in pools, each after its poolPrefix.
func (l *lab) backupFilesInPools() (files []string) {
	for id, b := range l.rec.State().Backups.All() {
		if !b.Store.InPool() {
			continue
		}
		dir := l.poolPrefix(b.Store.Pool.Shared, b.Store.Host) + b.Store.Subpool().Dir() + "/"
		suffix := map[bool]string{true: ".age"}[b.Store.Key != ""]
		files = append(files, dir+"np-backup-"+id+".json"+suffix)
		for n := range b.Disks {
			files = append(files, dir+backup.FileOf(b, n)+suffix)
			if b.Disks[n].Sums != "" {
				files = append(files, dir+backup.SumsFile(id, n)+suffix)
			}
		}
	}
	return files
}
