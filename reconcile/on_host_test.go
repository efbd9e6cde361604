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
func backedUpIntoPool(f *fleet) {
	f.wantInstances(1)
	f.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 1, FullEvery: 2, Pool: "pool.vms"}
	f.apply()
	f.do(backUp)
	f.do(backUp)
}

func movedAwayFromBackups(f *fleet) {
	backedUpIntoPool(f)
	f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
}

func TestHostsRestoreWhatTheyCanAndTheControllerTheRest(t *testing.T) {
	for name, fault := range map[string]sim.Fault{
		"no download": {Kind: sim.Fail, Method: "DownloadVolume"},
		"no checksum": {Kind: sim.Fail, Method: "ChecksumFile", Err: hypervisor.ErrUnsupported},
		"no route":    {Kind: sim.Fail, Method: "SendVolume"},
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, spec.Backup{Keep: 2, Pool: "pool.vms"}, func(f *fleet) {
				first := f.writeAll(1)
				f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "first"})
				f.backUpNow()
				second := f.writeAll(2)
				f.backUpNow()
				f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
				remove := f.world.Inject(fault)
				f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "first"})
				f.checkSees("in the snapshot", first)
				if name == "no download" {
					remove() // A backup has a manifest to read.
				}
				f.do(restoreLatest)
				steps := strings.Join(f.lastOperation(state.RebuildOrRestore).Steps, " ")
				if sent := strings.Count(steps, "passed "); (sent == 2) == (name == "no route") {
					f.t.Errorf("the hosts have sent %d files", sent)
				}
				f.checkSees("in the backup", second)
			})
		})
	}
}

func TestChangedFileInAPoolDisplacesNoGoodOne(t *testing.T) {
	withRules(t, spec.Backup{Keep: 2, FullEvery: 1, Pool: "pool.vms"}, func(f *fleet) {
		good, broken := f.backUpNow(), f.backUpNow()
		h, name := f.openHost(1), backup.PlainFile(state.DiskStem(broken.ID, 0))
		pool := hypervisor.Pool{Path: broken.Store.Subpool().Path}
		var file bytes.Buffer
		f.must(h.DownloadVolume(f.t.Context(), pool, name, &file, nil))
		file.Bytes()[700] ^= 1
		time.Sleep(time.Second)
		f.must(h.UploadVolume(f.t.Context(), pool, name, &file, int64(file.Len()), nil))
		f.backUpNow()
		f.wantKept(good, true)
	})
}
