package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// loseDomainAndVolume takes both from the only guest, and returns the volume's disk.
func (f *poolFleet) loseDomainAndVolume() state.Disk {
	d := f.only().AttachedVolumes()[0]
	f.loseDomains()
	f.must(f.openHost(1).DeleteVolume(f.t.Context(), disk.HostPool(d.Volume.Pool), disk.NameOf(d.Path)))
	return d
}

func TestALogicalVolumeThatReturnsIsNotZeroed(t *testing.T) {
	inPoolFleet(t, "lvm", nil, func(f *poolFleet) {
		d := f.loseDomainAndVolume()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: time.Second})
		ask(askVM(plan.AskRebuild))(f.fleet)
		id := f.approve()[0]
		for range 1000 { // The volume returns as late as possible.
			if op, _ := f.rec.State().Operations.Get(id); strings.Contains(fmt.Sprint(op.Steps), "blanking "+d.Path) {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		f.kill()
		f.world.ClearFaults("*")
		_, err := f.openHost(1).CreateVolume(f.t.Context(), disk.HostPool(d.Volume.Pool),
			hypervisor.VolumeSpec{Name: disk.NameOf(d.Path), Format: d.Format, Bytes: d.Bytes})
		f.must(err)
		want, err := f.world.ReadFile("kvm1", d.Path) // Its extents aren't blank.
		f.must(err)
		f.startController()
		f.passDays(3)
		f.checkSees("after the rebuild", make([]sim.Data, 2))
		if got, err := f.world.ReadFile("kvm1", d.Path); err != nil || got != want {
			f.t.Errorf("it holds %v, want %v: %v", got, want, err)
		}
	})
}

func TestRebuildInAnEmptyVolumeGroup(t *testing.T) {
	onPools(t, func(f *poolFleet) {
		f.world.Reinstall("kvm1")
		f.world.Wipe("kvm1")
		f.data = make([]sim.Data, 2)
		f.settle("the rebuild", askVM(plan.AskRebuild))
		purge := planner.PurgeRequest{Confirmed: "default"}
		for id := range f.rec.State().Trash.All() {
			purge.Trash = append(purge.Trash, id)
		}
		if _, err := f.c.EmptyTrash(f.t.Context(), purge); err != nil || f.rec.State().Trash.Len() > 0 {
			f.t.Errorf("the trash keeps %v: %v", f.trashedFiles(), err)
		}
	}, "lvm")
}

func TestALostVolumeIsNotMadeEmptyForADetach(t *testing.T) {
	inPoolFleet(t, "own", nil, func(f *poolFleet) {
		d := f.loseDomainAndVolume()
		f.spec.Instances[0].Attach = nil
		f.apply()
		stop := f.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		stop()
		if _, err := f.world.ReadFile("kvm1", d.Path); err == nil {
			f.t.Fatal("an empty file passes for the volume")
		}
		if said := fmt.Sprint(f.plan().Warnings); !strings.Contains(said, "remove the volume and attach blocks") {
			f.t.Errorf("the plan says %s", said)
		}
		f.volumes(0)
		p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), plan.Options{Unasked: true})
		if f.must(err); strings.Contains(fmt.Sprint(p.Changes), "EMPTY") {
			f.t.Errorf("a server would do this unasked: %v", p.Changes)
		}
		f.apply()
		f.apply()
		if f.checkSees("without the volume", f.data[:1]); f.runningTotal() != 1 || f.rec.State().Volumes.Len() > 0 {
			f.t.Error(f.dump())
		}
	})
}

// The new pool has room for one of two guests.
func TestRecoveriesShareTheRoomOfTheirNewPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", []string{"nfs", "lvm"})
		f.spec.Hosts, f.spec.Flavors[0].Disk = f.spec.Hosts[:1], 1024
		f.spec.Hosts[0].Capacity, f.spec.Hosts[0].ReservedDisk = &spec.Capacity{Disk: 1536}, 0
		f.wantInstances(2)
		f.volumes(0)
		f.setPower(spec.Stopped)
		f.startController()
		defer f.kill()
		f.apply()
		f.setPoolAway(true)
		var asks []plan.Ask
		for i, in := range f.spec.Instances {
			f.spec.Instances[i].Pool = "pool.other"
			asks = append(asks, plan.Ask{Action: plan.AskRebuild, Instance: in.Address})
		}
		f.apply()
		check := func(asks []plan.Ask, fits bool) {
			t.Helper()
			p, _, err := f.c.Plan(t.Context(), new(f.copySpec()), plan.Options{Asks: asks})
			if f.must(err); fits == slices.ContainsFunc(p.Errors, func(m plan.Message) bool {
				return strings.Contains(m.Summary, "no room in /dev/local")
			}) {
				t.Errorf("%v: %v, %v", asks, p.Errors, p.Changes)
			}
		}
		check(asks[1:], true)
		check(asks, false)
		f.asks = asks[:1]
		f.interruptBefore("disks")
		f.withoutLoop(func() { check(asks[1:], false) })
	})
}
