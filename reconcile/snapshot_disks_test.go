package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var (
	takeAll     = plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "all", AllDisks: true}
	restoreAll  = plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "all"}
	takeData    = plan.Ask{Action: plan.AskSnapshot, Instance: "volume.data[0]", Name: "data"}
	restoreData = plan.Ask{Action: plan.AskRestore, Instance: "volume.data[0]", Snapshot: "data"}
)

// A snapshot outlasts a drain, restores, the trash's deadline and the record.
func TestWholeGuestGoesBack(t *testing.T) {
	for _, kinds := range [][]string{{"own"}, {"rbd"}, {"rbd", "own"}, {"san", "lvm"}} {
		onPools(t, func(f *poolFleet) {
			f.spec.Volumes[0].Pool = f.spec.Pools[len(kinds)-1].Address
			f.settle("a move of its volume")
			f.passDays(2)
			saved := slices.Clone(f.data)
			f.settle("the snapshot", takeAll)
			if f.trouble == "lost" {
				f.loseRecord()
				if left := f.takeover(); len(left) > 0 {
					f.t.Errorf("the takeover leaves %q", left)
				}
				f.settle("a takeover")
			}
			f.setMode(1, spec.ModeDrain)
			f.settle("a drain")
			for range 2 {
				f.data = saved
				f.settle("a restore", restoreAll)
				f.passDays(2)
			}
		}, kinds...)
	}
}

func TestVolumesAreCopiedAndRestored(t *testing.T) {
	for _, kinds := range [][]string{{"own", "rbd"}, {"rbd", "lvm"}, {"lvm", "own"}} {
		onPools(t, func(f *poolFleet) {
			first := slices.Clone(f.data)
			f.spec.Snapshots = []spec.Snapshot{
				{Address: "snapshot.data", Volume: "volume.data[0]"},
				{Address: "snapshot.all", Instance: "instance.vm[0]", AllDisks: true},
			}
			f.addCopy("third", spec.Volume{SourceVolume: "volume.clone"})
			f.addCopy("clone", spec.Volume{SourceVolume: "volume.data[0]"})
			f.spec.Volumes[1].Size += 4
			f.addCopy("system", spec.Volume{Snapshot: "snapshot.all", Disk: "root"})
			f.settle("the copies")
			f.data[1] = first[1]
			f.settle("a restore of the attached volume", restoreData)

			f.spec.Instances = nil
			f.settle("a termination")
			f.checkHolds("volume.data[0]", f.data[1])
			f.settle("a restore of the unattached volume", restoreData)
			f.checkHolds("volume.data[0]", first[1])

			f.addCopy("heir", spec.Volume{SourceVolume: "volume.data[0]"})
			f.spec.Snapshots, f.spec.Volumes = nil, f.spec.Volumes[1:]
			f.settle("the end of all sources")
			f.passDays(2)
			f.checkHolds("volume.system", first[0])
			for _, name := range []string{"clone", "third", "heir"} {
				f.checkHolds("volume."+name, first[1])
			}
			if st := f.rec.State(); st.Snapshots.Len()+st.Trash.Len() > 0 {
				f.t.Errorf("%d snapshots and %d entries of the trash are left", st.Snapshots.Len(), st.Trash.Len())
			}
		}, kinds...)
	}
}

func TestEachKindOfGuestGoesBack(t *testing.T) {
	withEachGuest(t, func(f *fleet, _, newest []sim.Data) {
		f.setPower(spec.Stopped)
		f.apply()
		f.do(takeAll)
		f.setPower(spec.Running)
		f.apply()
		later := f.writeAll(4)
		f.do(restoreAll)
		f.checkSees("after the restore", newest)
		f.do(revertLatest)
		f.checkSees("after its revert", later)
	})
}

// Whatever befalls a snapshot across pools, its guest runs afterwards, and nothing of a failed attempt stays.
func TestInterruptedSnapshotReleasesItsGuest(t *testing.T) {
	for _, fault := range []sim.Fault{
		{Kind: sim.Delay, Method: "SnapshotDisks"}, {Kind: sim.Drop, Method: "Thaw", Times: 100},
		{Kind: sim.Lose, Method: "SnapshotDisks"}, {Kind: sim.Fail, Method: "SnapshotDisks"},
		{Kind: sim.Drop, Method: "ResumeDomain"}, {Kind: sim.Fail, Method: "CreateVolume"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "none", []string{"rbd", "own"})
			f.world = sim.New(sim.Options{Freeze: time.Second})
			f.opts.Blocklist, f.spec.Volumes[0].Pool = f.world, "pool.other"
			f.startController()
			defer f.kill()
			f.settle("create")
			fault.After, fault.Times = time.Hour, max(1, fault.Times)
			f.world.Inject(fault)
			f.asks = []plan.Ask{takeAll}
			ids := f.approve()
			time.Sleep(30 * time.Second)
			f.kill()
			if fault.Kind == sim.Delay && f.runningTotal() > 0 {
				t.Error("the controller has not died during the pause")
			}
			f.world.ClearFaults("*")
			f.startController()
			f.must(f.c.AwaitOperations(t.Context(), ids))
			f.checkSees(fmt.Sprint("after ", fault), f.data)
			f.checkPlanEmpty()
			s, taken := f.rec.State().Snapshots.Get("snapshot.all")
			if taken == (fault.Kind == sim.Fail) || taken && !s.Still || f.world.Truth().Domains[0].Quiesced {
				t.Errorf("after %v the snapshot is %+v\n%s", fault, s, f.dump())
			}
		})
	}
}

// The host that has the snapshot copies it, and another one creates and deletes the volumes.
func TestSharedVolumeOutlastsAnotherHostsCopyIntoIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "none", []string{"lvm", "san"})
		f.startController()
		defer f.kill()
		f.settle("create")
		saved := f.data[1]
		f.settle("a snapshot", takeData)
		f.settle("its move", plan.Ask{Action: plan.AskMoveSnapshot, Instance: spec.NewAddress("snapshot", takeData.Name), Host: "kvm3"})
		f.spec.Instances[0].Host, f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool = "", "pool.other", "pool.other"
		f.settle("a move")
		f.setMode(1, spec.ModeDrain)
		f.settle("a drain")
		f.passDays(2)
		f.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm3", Method: "CopyVolume", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm3", Method: "EndCopy"})
		newest := f.data[1]
		f.data[1] = saved
		f.settle("a restore", restoreData)
		f.data[1] = newest
		f.settle("its revert", revertLatest)
		if !slices.ContainsFunc(slices.Collect(f.rec.State().EventsAfter(0)), func(e *state.Event) bool {
			return e.Kind == "trash" && strings.Contains(e.Message, "kvm3 may still be copying into it")
		}) {
			t.Errorf("the first attempt's volume is not in the trash\n%s", f.dump())
		}
		f.checkNothingStays()
	})
}

func TestPurgeSparesTheHolderOfASnapshot(t *testing.T) {
	onPools(t, func(f *poolFleet) {
		saved := slices.Clone(f.data)
		f.settle("a snapshot", takeAll)
		f.spec.Instances = nil
		f.settle("a termination")
		if done, err := f.purge("default"); err != nil || !strings.Contains(fmt.Sprint(done.Kept), "holds snapshot.all") {
			f.t.Errorf("the purge: %+v, %v", done, err)
		}
		f.addCopy("system", spec.Volume{Snapshot: "snapshot.all", Disk: "root"})
		f.settle("a copy")
		f.settle("a discard", plan.Ask{Action: plan.AskDiscard, Instance: "snapshot.all"})
		if done, err := f.purge("default"); err != nil || len(done.Kept) > 0 {
			f.t.Errorf("the second purge: %+v, %v", done, err)
		}
		f.checkHolds("volume.system", saved[0])
	}, "rbd")
}

func TestTenantCopiesOnlyItsOwnWithinItsQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaSnapshots: 1}}}
		f.spec.Volumes = []spec.Volume{{Address: "volume.secret", Name: "secret", Size: 8, Pool: "pool.vms"}}
		f.spec.Snapshots = []spec.Snapshot{{Address: "snapshot.secret", Volume: "volume.secret"}}
		f.apply()
		f.spec = spec.Spec{Fleet: "default", Stack: "shop", Tenant: true}
		f.wantInstances(1)
		f.volumes(8, 0)
		in, v := &f.spec.Instances[0], &f.spec.Volumes[0]
		in.Address, v.Address, in.Attach[0].Volume = "shop/instance.vm", "shop/volume.data", "shop/volume.data"
		v.Snapshot = "snapshot.secret"
		f.checkRefused(f.plan(), "no stack shares")
		v.Snapshot, v.SourceVolume = "", "volume.secret"
		f.checkRefused(f.plan(), "no stack shares")
		v.SourceVolume = ""
		f.apply()
		f.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: v.Address, Snapshot: "secret"}, "there is no")
		f.spec.Snapshots = []spec.Snapshot{{Address: "shop/snapshot.all", Instance: in.Address, AllDisks: true}}
		f.checkRefused(f.plan(), "would exceed its quota")
	})
}

func TestGuestOnABootVolumeGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "crashes", []string{"rbd"})
		in := &f.spec.Instances[0]
		f.spec.Volumes[0].Image, in.Image, in.Attach[0].Boot, f.data = in.Image, "", true, f.data[:1]
		f.startController()
		defer f.kill()
		f.settle("create")
		saved := f.data
		f.settle("the snapshot", takeAll)
		f.data = saved
		f.settle("a restore", restoreAll)
	})
}

// After each of these scenarios, the last volume holds the guest's first write.
var copying = []scenario{
	{"clone", false, func(f *fleet) { managedOnFirst(f); f.writeAll(1) }, func(f *fleet) {
		f.addCopy("clone", spec.Volume{SourceVolume: "volume.data[0]"})
	}, 1},
	{"restore", true, func(f *fleet) {
		managedOnFirst(f)
		f.writeAll(1)
		f.do(takeData)
		f.writeAll(2)
		f.spec.Instances[0].Attach = nil
	}, ask(restoreData), 1},
	{"backup", true, func(f *fleet) { withVolumeBackups(f); f.spec.Instances[0].Attach = nil }, ask(backUpData), 1},
	{"restore of a backup", true, func(f *fleet) {
		withVolumeBackups(f)
		f.writeAll(2)
		f.spec.Instances[0].Attach = nil
	}, ask(restoreDataBackup), 1},
}

func TestKillAtEachStepOfVolumeCopies(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range copying {
		killAtEach(t, s, func(f *fleet) {
			f.checkHolds(string(f.spec.Volumes[len(f.spec.Volumes)-1].Address), sim.Data{}.With(11))
			f.checkConverged()
		})
	}
}
