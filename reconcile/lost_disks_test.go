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
func (l *poolLab) loseDomainAndVolume() state.Disk {
	d := l.only().AttachedVolumes()[0]
	l.loseDomains()
	l.must(l.openHost(1).DeleteVolume(l.t.Context(), disk.HostPool(d.Volume.Pool), disk.NameOf(d.Path)))
	return d
}

func TestALogicalVolumeThatReturnsIsNotZeroed(t *testing.T) {
	inPoolLab(t, "lvm", nil, func(l *poolLab) {
		d := l.loseDomainAndVolume()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: time.Second})
		ask(askVM(plan.AskRebuild))(l.lab)
		id := l.approve()[0]
		for range 1000 { // The volume returns as late as possible.
			if op, _ := l.rec.State().Operations.Get(id); strings.Contains(fmt.Sprint(op.Steps), "blanking "+d.Path) {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		l.kill()
		l.world.ClearFaults("*")
		_, err := l.openHost(1).CreateVolume(l.t.Context(), disk.HostPool(d.Volume.Pool),
			hypervisor.VolumeSpec{Name: disk.NameOf(d.Path), Format: d.Format, Bytes: d.Bytes})
		l.must(err)
		want, err := l.world.ReadFile("kvm1", d.Path) // Its extents aren't blank.
		l.must(err)
		l.startController()
		l.passDays(3)
		l.checkSees("after the rebuild", make([]sim.Data, 2))
		if got, err := l.world.ReadFile("kvm1", d.Path); err != nil || got != want {
			l.t.Errorf("it holds %v, want %v: %v", got, want, err)
		}
	})
}

func TestRebuildInAnEmptyVolumeGroup(t *testing.T) {
	onPools(t, func(l *poolLab) {
		l.world.Reinstall("kvm1")
		l.world.Wipe("kvm1")
		l.data = make([]sim.Data, 2)
		l.settle("the rebuild", askVM(plan.AskRebuild))
		purge := planner.PurgeRequest{Confirmed: "default"}
		for id := range l.rec.State().Trash.All() {
			purge.Trash = append(purge.Trash, id)
		}
		if _, err := l.c.EmptyTrash(l.t.Context(), purge); err != nil || l.rec.State().Trash.Len() > 0 {
			l.t.Errorf("the trash keeps %v: %v", l.trashedFiles(), err)
		}
	}, "lvm")
}

func TestALostVolumeIsNotMadeEmptyForADetach(t *testing.T) {
	inPoolLab(t, "own", nil, func(l *poolLab) {
		d := l.loseDomainAndVolume()
		l.spec.Instances[0].Attach = nil
		l.apply()
		stop := l.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		stop()
		if _, err := l.world.ReadFile("kvm1", d.Path); err == nil {
			l.t.Fatal("an empty file passes for the volume")
		}
		if said := fmt.Sprint(l.plan().Warnings); !strings.Contains(said, "remove the volume and attach blocks") {
			l.t.Errorf("the plan says %s", said)
		}
		l.volumes(0)
		p, _, err := l.c.Plan(l.t.Context(), new(l.copySpec()), plan.Options{Unasked: true})
		if l.must(err); strings.Contains(fmt.Sprint(p.Changes), "EMPTY") {
			l.t.Errorf("a server would do this unasked: %v", p.Changes)
		}
		l.apply()
		l.apply()
		if l.checkSees("without the volume", l.data[:1]); l.runningTotal() != 1 || l.rec.State().Volumes.Len() > 0 {
			l.t.Error(l.dump())
		}
	})
}

// The new pool has room for one of two guests.
func TestRecoveriesShareTheRoomOfTheirNewPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", []string{"nfs", "lvm"})
		l.spec.Hosts, l.spec.Flavors[0].Disk = l.spec.Hosts[:1], 1024
		l.spec.Hosts[0].Capacity, l.spec.Hosts[0].ReservedDisk = &spec.Capacity{Disk: 1536}, 0
		l.wantInstances(2)
		l.volumes(0)
		l.setPower(spec.Stopped)
		l.startController()
		defer l.kill()
		l.apply()
		l.setPoolAway(true)
		var asks []plan.Ask
		for i, in := range l.spec.Instances {
			l.spec.Instances[i].Pool = "pool.other"
			asks = append(asks, plan.Ask{Action: plan.AskRebuild, Instance: in.Address})
		}
		l.apply()
		check := func(asks []plan.Ask, fits bool) {
			t.Helper()
			p, _, err := l.c.Plan(t.Context(), new(l.copySpec()), plan.Options{Asks: asks})
			if l.must(err); fits == slices.ContainsFunc(p.Errors, func(m plan.Message) bool {
				return strings.Contains(m.Summary, "no room in /dev/local")
			}) {
				t.Errorf("%v: %v, %v", asks, p.Errors, p.Changes)
			}
		}
		check(asks[1:], true)
		check(asks, false)
		l.asks = asks[:1]
		l.interruptBefore("disks")
		l.withoutLoop(func() { check(asks[1:], false) })
	})
}
