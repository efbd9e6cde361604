package reconcile_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var (
	confirmAll = plan.Ask{Action: plan.AskConfirm, Instance: "instance.vm"}
	revertAll  = plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}
)

func migrated(f *fleet) {
	f.wantInstances(1)
	f.migrateRevertibly()
}

// writeAroundMigration returns what the guest's disks hold before a migration, and after it.
func (f *fleet) writeAroundMigration() (before, after []sim.Data) {
	f.applyOnFirst()
	before = f.writeAll(1)
	f.migrateRevertibly()
	f.checkSees("after the migration", before)
	return before, f.writeAll(2)
}

// checkRoomTaken checks how many guests' room each host has given away.
func (f *fleet) checkRoomTaken(want ...int) {
	f.t.Helper()
	st := f.rec.State()
	for i, n := range want {
		h, _ := st.Hosts.Get(fmt.Sprint("host.kvm", i+1))
		pool := state.NewPool(f.spec.Pools[0])
		if h.Used.MemoryMiB != int64(n)*int64(f.spec.Flavors[0].RAM) || h.Used != state.UsageOf(st)[h.Address] ||
			st.PoolUsed(h.Address, pool) != state.PoolUsageOf(st)[state.PoolKey(h.Address, pool)] {
			f.t.Errorf("%s has given away %+v, want the room of %d", h.Name, h.Used, n)
		}
	}
}

func TestKeptSourceIsRevertedTo(t *testing.T) {
	for name, meanwhile := range map[string]func(*fleet){
		"at once":          func(*fleet) {},
		"after days":       func(f *fleet) { f.passDays(3) },
		"cordoned":         func(f *fleet) { f.setMode(1, spec.ModeCordon) },
		"after a takeover": func(f *fleet) { f.loseRecord(); f.takeover() },
		"after a drain": func(f *fleet) {
			f.applyEach(drainFirst)
			f.checkAskRefused(revertAll, "host.kvm1 is in mode drain")
			f.setMode(1, spec.ModeActive)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.volumes(1024, 0)
				before, after := f.writeAroundMigration()
				kept := f.only().Kept.Source.Disks[0]
				f.applyEach(meanwhile)
				f.checkRoomTaken(1, 1)
				if n := len(f.world.Truth().Domains); n != 1 {
					t.Errorf("%d domains could be started", n)
				}
				f.do(revertAll)
				f.checkSees("after the revert", []sim.Data{before[0], after[1]})
				if in := f.only(); in.Disks[0] != kept || in.Kept != nil || !f.isInTrash(after[0]) {
					t.Errorf("it is %+v, and the trash has %v", in, f.trashedFiles())
				}
				f.checkRoomTaken(1, 0)
				f.passDays(2)
				f.checkSees("once the trash is empty", []sim.Data{before[0], after[1]})
			})
		})
	}
}

func TestKeptSourceGoesToTheTrash(t *testing.T) {
	for name, end := range map[string]func(*fleet){
		"confirmed":  ask(confirmAll),
		"terminated": func(f *fleet) { f.wantInstances(0) },
		"removed":    func(f *fleet) { f.spec.Hosts = f.spec.Hosts[1:] },
		"expired": func(f *fleet) {
			f.spec.Instances[0].Resize = &spec.Resize{
				Confirm: spec.ConfirmManual, Window: time.Minute, OnExpiry: spec.RevertResize,
			}
			time.Sleep(time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				_, after := f.writeAroundMigration()
				kept := f.only().Kept.Source.Disks[0].Path
				f.applyEach(end)
				if !f.rec.State().HasInTrash("host.kvm1", state.NewPool(f.spec.Pools[0]), kept) {
					t.Errorf("the trash has %v", f.trashedFiles())
				}
				f.checkRoomTaken(0, len(f.spec.Instances))
				if f.passDays(2); slices.Contains(f.filesOn("kvm1"), kept) {
					t.Errorf("%s is never deleted", kept)
				}
				if len(f.spec.Instances) > 0 {
					f.checkSees("in the end", after)
				}
			})
		})
	}
}

func TestKeptSourceOutlivesTheDestination(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		before, after := f.writeAroundMigration()
		f.killHost(2)
		f.apply()
		f.do(revertAll)
		f.checkSees("after the revert", before)
		time.Sleep(100 * time.Hour)
		f.world.SetCondition("kvm2", sim.Up)
		f.setMode(2, spec.ModeActive)
		f.apply()
		if f.must(f.c.Housekeeping(t.Context())); !f.isInTrash(after[0]) {
			t.Errorf("its writes on the dead host are lost\n%s", f.dump())
		}
		f.checkConverged()
	})
}

func TestKeptSourceSurvivesAFailedRevert(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		before, after := f.writeAroundMigration()
		f.world.Inject(sim.Fault{Kind: "fail", Host: "kvm1", Method: "DefineDomain"})
		f.do(revertAll)
		f.checkSees("after the failure", after)
		f.world.ClearFaults("")
		f.do(revertAll)
		f.checkSees("after the revert", before)
		f.checkPlanEmpty()
	})
}

func TestKeptSourceThatIsGoneLeavesTheGuestAlone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		_, after := f.writeAroundMigration()
		kept := f.only().Kept.Source.Disks[0].Path
		f.must(f.openHost(1).DeleteVolume(t.Context(), f.poolOfFile(kept), disk.NameOf(kept)))
		f.do(revertAll)
		f.checkFailedWith(state.Migrate, "can only be confirmed")
		f.checkSees("after the failure", after)
	})
}

// The kept disk has the bitmap of the first backup, and lacks that of the second.
func TestKeptSourceIsBackedUpAfterARevert(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withBackups(f)
		f.applyOnFirst()
		f.do(backUp)
		f.writeAroundMigration()
		f.do(backUp)
		f.do(revertAll)
		want := f.readAll()
		f.do(backUp)
		f.writeAll(3)
		f.do(restoreLatest)
		f.checkSees("after the restore", want)
	})
}
