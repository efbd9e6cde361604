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

// checkHolds compares the content of a volume.
func (l *lab) checkHolds(address string, want sim.Data) {
	l.t.Helper()
	v, ok := l.rec.State().Volumes.Get(address)
	if !ok {
		l.t.Fatalf("there is no %s: %v", address, l.plan().Errors)
	}
	if got, err := l.world.ReadFile(l.hostName(v.Host), v.Path); err != nil || got != want {
		l.t.Errorf("%s holds %v, want %v: %v", address, got, want, err)
	}
}

// addCopy declares a volume in the last pool.
func (l *lab) addCopy(name string, v spec.Volume) {
	v.Address, v.Name, v.Pool = spec.NewAddress("volume", name), name, l.spec.Pools[len(l.spec.Pools)-1].Address
	v.Size = l.spec.Volumes[0].Size + 6
	l.spec.Volumes = append(l.spec.Volumes, v)
}

// A snapshot outlasts a drain, restores, the trash's deadline and the record.
func TestWholeGuestGoesBack(t *testing.T) {
	for _, kinds := range [][]string{{"own"}, {"rbd"}, {"rbd", "own"}, {"san", "lvm"}} {
		onPools(t, func(l *poolLab) {
			l.spec.Volumes[0].Pool = l.spec.Pools[len(kinds)-1].Address
			l.settle("a move of its volume")
			l.passDays(2)
			saved := slices.Clone(l.data)
			l.settle("the snapshot", takeAll)
			if l.trouble == "lost" {
				l.loseRecord()
				if left := l.takeover(); len(left) > 0 {
					l.t.Errorf("the takeover leaves %q", left)
				}
				l.settle("a takeover")
			}
			l.setMode(1, spec.ModeDrain)
			l.settle("a drain")
			for range 2 {
				l.data = saved
				l.settle("a restore", restoreAll)
				l.passDays(2)
			}
		}, kinds...)
	}
}

func TestVolumesAreCopiedAndRestored(t *testing.T) {
	for _, kinds := range [][]string{{"own", "rbd"}, {"rbd", "lvm"}, {"lvm", "own"}} {
		onPools(t, func(l *poolLab) {
			first := slices.Clone(l.data)
			l.spec.Snapshots = []spec.Snapshot{
				{Address: "snapshot.data", Volume: "volume.data[0]"},
				{Address: "snapshot.all", Instance: "instance.vm[0]", AllDisks: true},
			}
			l.addCopy("third", spec.Volume{SourceVolume: "volume.clone"})
			l.addCopy("clone", spec.Volume{SourceVolume: "volume.data[0]"})
			l.spec.Volumes[1].Size += 4
			l.addCopy("system", spec.Volume{Snapshot: "snapshot.all", Disk: "root"})
			l.settle("the copies")
			l.data[1] = first[1]
			l.settle("a restore of the attached volume", restoreData)

			l.spec.Instances = nil
			l.settle("a termination")
			l.checkHolds("volume.data[0]", l.data[1])
			l.settle("a restore of the unattached volume", restoreData)
			l.checkHolds("volume.data[0]", first[1])

			l.addCopy("heir", spec.Volume{SourceVolume: "volume.data[0]"})
			l.spec.Snapshots, l.spec.Volumes = nil, l.spec.Volumes[1:]
			l.settle("the end of all sources")
			l.passDays(2)
			l.checkHolds("volume.system", first[0])
			for _, name := range []string{"clone", "third", "heir"} {
				l.checkHolds("volume."+name, first[1])
			}
			if st := l.rec.State(); st.Snapshots.Len()+st.Trash.Len() > 0 {
				l.t.Errorf("%d snapshots and %d entries of the trash are left", st.Snapshots.Len(), st.Trash.Len())
			}
		}, kinds...)
	}
}

func TestEachKindOfGuestGoesBack(t *testing.T) {
	withEachGuest(t, func(l *lab, _, newest []sim.Data) {
		l.setPower(spec.Stopped)
		l.apply()
		l.do(takeAll)
		l.setPower(spec.Running)
		l.apply()
		later := l.writeAll(4)
		l.do(restoreAll)
		l.checkSees("after the restore", newest)
		l.do(revertLatest)
		l.checkSees("after its revert", later)
	})
}

// Whatever befalls a snapshot across pools, its guest runs afterwards, and nothing of a failed attempt stays.
func TestInterruptedSnapshotReleasesItsGuest(t *testing.T) {
	for _, f := range []sim.Fault{
		{Kind: sim.Delay, Method: "SnapshotDisks"}, {Kind: sim.Drop, Method: "Thaw", Times: 100},
		{Kind: sim.Lose, Method: "SnapshotDisks"}, {Kind: sim.Fail, Method: "SnapshotDisks"},
		{Kind: sim.Drop, Method: "ResumeDomain"}, {Kind: sim.Fail, Method: "ChecksumFile"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "none", []string{"rbd", "own"})
			l.world = sim.New(sim.Options{Freeze: time.Second})
			l.opts.Blocklist, l.spec.Volumes[0].Pool = l.world, "pool.other"
			l.startController()
			defer l.kill()
			l.settle("create")
			f.After, f.Times = time.Hour, max(1, f.Times)
			l.world.Inject(f)
			l.asks = []plan.Ask{takeAll}
			ids := l.approve()
			time.Sleep(30 * time.Second)
			l.kill()
			if f.Kind == sim.Delay && l.runningTotal() > 0 {
				t.Error("the controller has not died during the pause")
			}
			l.world.ClearFaults("*")
			l.startController()
			l.must(l.c.AwaitOperations(t.Context(), ids))
			l.checkSees(fmt.Sprint("after ", f), l.data)
			l.checkPlanEmpty()
			s, taken := l.rec.State().Snapshots.Get("snapshot.all")
			if taken == (f.Kind == sim.Fail) || taken && !s.Still || l.world.Truth().Domains[0].Quiesced {
				t.Errorf("after %v the snapshot is %+v\n%s", f, s, l.dump())
			}
		})
	}
}

// The host that has the snapshot copies it, and another one creates and deletes the volumes.
func TestSharedVolumeOutlastsAnotherHostsCopyIntoIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "none", []string{"lvm", "san"})
		l.startController()
		defer l.kill()
		l.settle("create")
		saved := l.data[1]
		l.settle("a snapshot", takeData)
		l.spec.Instances[0].Host, l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = "", "pool.other", "pool.other"
		l.settle("a move")
		l.setMode(1, spec.ModeDrain)
		l.settle("a drain")
		l.passDays(2)
		l.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm1", Method: "CopyVolume", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm1", Method: "EndCopy"})
		newest := l.data[1]
		l.data[1] = saved
		l.settle("a restore", restoreData)
		l.data[1] = newest
		l.settle("its revert", revertLatest)
		if !slices.ContainsFunc(slices.Collect(l.rec.State().EventsAfter(0)), func(e *state.Event) bool {
			return e.Kind == "trash" && strings.Contains(e.Message, "kvm1 may still be copying into it")
		}) {
			t.Errorf("the first attempt's volume is not in the trash\n%s", l.dump())
		}
		l.checkNothingStays()
	})
}

func TestPurgeSparesTheHolderOfASnapshot(t *testing.T) {
	onPools(t, func(l *poolLab) {
		saved := slices.Clone(l.data)
		l.settle("a snapshot", takeAll)
		l.spec.Instances = nil
		l.settle("a termination")
		if done, err := l.purge("default"); err != nil || !strings.Contains(fmt.Sprint(done.Kept), "holds snapshot.all") {
			l.t.Errorf("the purge: %+v, %v", done, err)
		}
		l.addCopy("system", spec.Volume{Snapshot: "snapshot.all", Disk: "root"})
		l.settle("a copy")
		l.settle("a discard", plan.Ask{Action: plan.AskDiscard, Instance: "snapshot.all"})
		if done, err := l.purge("default"); err != nil || len(done.Kept) > 0 {
			l.t.Errorf("the second purge: %+v, %v", done, err)
		}
		l.checkHolds("volume.system", saved[0])
	}, "rbd")
}

func TestTenantCopiesOnlyItsOwnWithinItsQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaSnapshots: 1}}}
		l.spec.Volumes = []spec.Volume{{Address: "volume.secret", Name: "secret", Size: 8, Pool: "pool.vms"}}
		l.spec.Snapshots = []spec.Snapshot{{Address: "snapshot.secret", Volume: "volume.secret"}}
		l.apply()
		l.spec = spec.Spec{Fleet: "default", Stack: "shop", Tenant: true}
		l.wantInstances(1)
		l.volumes(8, 0)
		in, v := &l.spec.Instances[0], &l.spec.Volumes[0]
		in.Address, v.Address, in.Attach[0].Volume = "shop/instance.vm", "shop/volume.data", "shop/volume.data"
		v.Snapshot = "snapshot.secret"
		l.checkRefused(l.plan(), "no stack shares")
		v.Snapshot, v.SourceVolume = "", "volume.secret"
		l.checkRefused(l.plan(), "no stack shares")
		v.SourceVolume = ""
		l.apply()
		l.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: v.Address, Snapshot: "secret"}, "there is no")
		l.spec.Snapshots = []spec.Snapshot{{Address: "shop/snapshot.all", Instance: in.Address, AllDisks: true}}
		l.checkRefused(l.plan(), "would exceed its quota")
	})
}

func TestGuestOnABootVolumeGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "crashes", []string{"rbd"})
		in := &l.spec.Instances[0]
		l.spec.Volumes[0].Image, in.Image, in.Attach[0].Boot, l.data = in.Image, "", true, l.data[:1]
		l.startController()
		defer l.kill()
		l.settle("create")
		saved := l.data
		l.settle("the snapshot", takeAll)
		l.data = saved
		l.settle("a restore", restoreAll)
	})
}

// After each of these scenarios, the last volume holds the guest's first write.
var copying = []scenario{
	{"clone", false, func(l *lab) { managedOnFirst(l); l.writeAll(1) }, func(l *lab) {
		l.addCopy("clone", spec.Volume{SourceVolume: "volume.data[0]"})
	}, 1},
	{"restore", true, func(l *lab) {
		managedOnFirst(l)
		l.writeAll(1)
		l.do(takeData)
		l.writeAll(2)
		l.spec.Instances[0].Attach = nil
	}, ask(restoreData), 1},
	{"backup", true, func(l *lab) { withVolumeBackups(l); l.spec.Instances[0].Attach = nil }, ask(backUpData), 1},
	{"restore of a backup", true, func(l *lab) {
		withVolumeBackups(l)
		l.writeAll(2)
		l.spec.Instances[0].Attach = nil
	}, ask(restoreDataBackup), 1},
}

func TestKillAtEachStepOfVolumeCopies(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range copying {
		killAtEach(t, s, func(l *lab) {
			l.checkHolds(string(l.spec.Volumes[len(l.spec.Volumes)-1].Address), sim.Data{}.With(11))
			l.checkConverged()
		})
	}
}
