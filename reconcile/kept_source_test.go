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

// migrateRevertibly takes the only guest from the first host to the second, where it waits to be confirmed.
func (l *lab) migrateRevertibly() {
	l.requireResizeConfirmation()
	l.applyOnFirst()
	l.apply()
	l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true, Host: "host.kvm2"})
}

func migrated(l *lab) {
	l.wantInstances(1)
	l.migrateRevertibly()
}

// writeAroundMigration returns what the guest's disks hold before a migration, and after it.
func (l *lab) writeAroundMigration() (before, after []sim.Data) {
	l.applyOnFirst()
	before = l.writeAll(1)
	l.migrateRevertibly()
	l.checkSees("after the migration", before)
	return before, l.writeAll(2)
}

// checkRoomTaken checks how many guests' room each host has given away.
func (l *lab) checkRoomTaken(want ...int) {
	l.t.Helper()
	st := l.rec.State()
	for i, n := range want {
		h, _ := st.Hosts.Get(fmt.Sprint("host.kvm", i+1))
		pool := state.NewPool(l.spec.Pools[0])
		if h.Used.MemoryMiB != int64(n)*int64(l.spec.Flavors[0].RAM) || h.Used != state.UsageOf(st)[h.Address] ||
			st.PoolUsed(h.Address, pool) != state.PoolUsageOf(st)[state.PoolKey(h.Address, pool)] {
			l.t.Errorf("%s has given away %+v, want the room of %d", h.Name, h.Used, n)
		}
	}
}

func TestKeptSourceIsRevertedTo(t *testing.T) {
	for name, meanwhile := range map[string]func(*lab){
		"at once":          func(*lab) {},
		"after days":       func(l *lab) { l.passDays(3) },
		"cordoned":         func(l *lab) { l.setMode(1, spec.ModeCordon) },
		"after a takeover": func(l *lab) { l.loseRecord(); l.takeover() },
		"after a drain": func(l *lab) {
			l.applyEach(drainFirst)
			l.checkAskRefused(revertAll, "host.kvm1 is in mode drain")
			l.setMode(1, spec.ModeActive)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.volumes(1024, 0)
				before, after := l.writeAroundMigration()
				kept := l.only().Kept.Source.Disks[0]
				l.applyEach(meanwhile)
				l.checkRoomTaken(1, 1)
				if n := len(l.world.Truth().Domains); n != 1 {
					t.Errorf("%d domains could be started", n)
				}
				l.do(revertAll)
				l.checkSees("after the revert", []sim.Data{before[0], after[1]})
				if in := l.only(); in.Disks[0] != kept || in.Kept != nil || !l.isInTrash(after[0]) {
					t.Errorf("it is %+v, and the trash has %v", in, l.trashedFiles())
				}
				l.checkRoomTaken(1, 0)
				l.passDays(2)
				l.checkSees("once the trash is empty", []sim.Data{before[0], after[1]})
			})
		})
	}
}

func TestKeptSourceGoesToTheTrash(t *testing.T) {
	for name, end := range map[string]func(*lab){
		"confirmed":  ask(confirmAll),
		"terminated": func(l *lab) { l.wantInstances(0) },
		"removed":    func(l *lab) { l.spec.Hosts = l.spec.Hosts[1:] },
		"expired": func(l *lab) {
			l.spec.Instances[0].Resize = &spec.Resize{
				Confirm: spec.ConfirmManual, Window: time.Minute, OnExpiry: spec.RevertResize,
			}
			time.Sleep(time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				_, after := l.writeAroundMigration()
				kept := l.only().Kept.Source.Disks[0].Path
				l.applyEach(end)
				if !l.rec.State().HasInTrash("host.kvm1", state.NewPool(l.spec.Pools[0]), kept) {
					t.Errorf("the trash has %v", l.trashedFiles())
				}
				l.checkRoomTaken(0, len(l.spec.Instances))
				if l.passDays(2); slices.Contains(l.filesOn("kvm1"), kept) {
					t.Errorf("%s is never deleted", kept)
				}
				if len(l.spec.Instances) > 0 {
					l.checkSees("in the end", after)
				}
			})
		})
	}
}

func TestKeptSourceOutlivesTheDestination(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		before, after := l.writeAroundMigration()
		l.killHost(2)
		l.apply()
		l.do(revertAll)
		l.checkSees("after the revert", before)
		time.Sleep(100 * time.Hour)
		l.world.SetCondition("kvm2", sim.Up)
		l.setMode(2, spec.ModeActive)
		l.apply()
		if l.must(l.c.Housekeeping(t.Context())); !l.isInTrash(after[0]) {
			t.Errorf("its writes on the dead host are lost\n%s", l.dump())
		}
		l.checkConverged()
	})
}

func TestKeptSourceSurvivesAFailedRevert(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		before, after := l.writeAroundMigration()
		l.world.Inject(sim.Fault{Kind: "fail", Host: "kvm1", Method: "DefineDomain"})
		l.do(revertAll)
		l.checkSees("after the failure", after)
		l.world.ClearFaults("")
		l.do(revertAll)
		l.checkSees("after the revert", before)
		l.checkPlanEmpty()
	})
}

func TestKeptSourceThatIsGoneLeavesTheGuestAlone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		_, after := l.writeAroundMigration()
		kept := l.only().Kept.Source.Disks[0].Path
		l.must(l.openHost(1).DeleteVolume(t.Context(), l.poolOfFile(kept), disk.NameOf(kept)))
		l.do(revertAll)
		l.checkFailedWith(state.Migrate, "can only be confirmed")
		l.checkSees("after the failure", after)
	})
}

// The kept disk has the bitmap of the first backup, and lacks that of the second.
func TestKeptSourceIsBackedUpAfterARevert(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withBackups(l)
		l.applyOnFirst()
		l.do(backUp)
		l.writeAroundMigration()
		l.do(backUp)
		l.do(revertAll)
		want := l.readAll()
		l.do(backUp)
		l.writeAll(3)
		l.do(restoreLatest)
		l.checkSees("after the restore", want)
	})
}
