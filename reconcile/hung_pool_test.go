package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// newFleetWithShare returns one host with vm[0] in a local pool, and instance.nas on a share.
func newFleetWithShare(t *testing.T) *fleet {
	f := newFleet(t, 1, false)
	f.startController()
	f.wantInstances(1)
	onShare := f.spec.Instances[0]
	onShare.Address, onShare.Name, onShare.Metadata = "instance.nas", "nas", nil
	f.spec.Instances[0].Pool, onShare.Pool = "pool.vms", f.addPoolOfTheOtherKind()
	f.spec.Instances = append([]spec.Instance{onShare}, f.spec.Instances...)
	f.apply()
	return f
}

func (f *fleet) recordedPools() []state.PoolInventory {
	h, _ := f.rec.State().Hosts.Get("host.kvm1")
	return h.Inventory.Pools
}

func (f *fleet) killGuests() (local, onShare *state.Instance) {
	local, _ = f.vm(0)
	onShare, _ = f.rec.State().Instances.Get("instance.nas")
	f.must(f.openHost(1).DestroyDomain(f.t.Context(), local.UUID))
	f.must(f.openHost(1).DestroyDomain(f.t.Context(), onShare.UUID))
	return local, onShare
}

func TestHungPoolAffectsOnlyItsGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithShare(t)
		defer f.kill()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(3 * time.Minute)
		before := f.recordedPools()
		f.world.SetPoolHung("kvm1", "/srv/other", true)
		time.Sleep(2 * time.Minute)
		f.expectAttention("pool /srv/other isn't usable: " + string(hypervisor.PoolHung))

		local, onShare := f.killGuests()
		time.Sleep(time.Hour)
		if f.powerOf(local.UUID) != hypervisor.PowerRunning || f.powerOf(onShare.UUID).Active() {
			t.Errorf("want only the local guest running:\n%s", f.dump())
		}
		for _, op := range f.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("%s of %s is %s: %s", op.Action, op.Instance, op.Phase, op.Error)
			}
		}
		seen := f.c.LastObservation().Hosts["host.kvm1"]
		if !seen.Reachable || len(seen.Absent) > 0 || !slices.Equal(f.recordedPools(), before) {
			t.Errorf("reachable %t, absent %v, pools %v, were %v", seen.Reachable, seen.Absent, f.recordedPools(), before)
		}
		if warnings := fmt.Sprint(f.plan().Warnings); !strings.Contains(warnings, "pool /srv/other of host.kvm1") {
			t.Errorf("the plan warns %s", warnings)
		}

		f.world.SetPoolHung("kvm1", "/srv/other", false)
		time.Sleep(5 * time.Minute)
		f.expectAttention()
		f.checkConverged()
	})
}

func TestRepairsGoOnOnceThePoolOfAVolumeIsBack(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Hosts = f.spec.Hosts[:1]
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.spec.Instances[0].Pool, f.spec.Volumes[0].Pool = "pool.vms", f.addPoolOfTheOtherKind()
		f.apply()
		defer f.startDriftController(driftcontrol.Options{Housekeeping: 24 * time.Hour})()
		f.world.SetPoolHung("kvm1", "/srv/other", true)
		time.Sleep(3 * time.Minute)
		f.must(f.openHost(1).DestroyDomain(t.Context(), f.only().UUID))
		time.Sleep(time.Hour)
		whileHung := f.runningTotal()
		f.world.SetPoolHung("kvm1", "/srv/other", false)
		if time.Sleep(2 * time.Minute); whileHung != 0 || f.runningTotal() != 1 {
			t.Errorf("%d ran while the pool hung\n%s", whileHung, f.dump())
		}
	})
}

func TestGuestsNeedNoStorageDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithShare(t)
		defer f.kill()
		stop := f.startDriftController(driftcontrol.Options{})
		f.world.SetStorageHung("kvm1", true)
		time.Sleep(2 * time.Minute)
		f.expectAttention("storage driver hangs", "storage driver hangs")
		local, _ := f.killGuests()
		time.Sleep(2 * time.Minute)
		stop()
		if f.runningTotal() != 2 {
			t.Fatalf("the guests weren't restarted:\n%s", f.dump())
		}
		f.do(plan.Ask{Action: plan.AskReboot, Instance: local.Address})
		f.setPower(spec.Stopped)
		f.apply()
		if f.runningTotal() != 0 {
			t.Errorf("the guests weren't stopped:\n%s", f.dump())
		}
	})
}

// QEMU would boot from an image whose upload has broken off, and only the storage driver can tell.
func TestNoBlindStartOnAHalfImage(t *testing.T) {
	for name, putBack := range map[string]func(*fleet){
		"a start": (*fleet).failStartOnLostImage,
		"an apply": func(f *fleet) {
			f.tryToApply(10 * time.Minute)
			f.must(f.openHost(1).DestroyDomain(f.t.Context(), f.only().UUID))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				f.deleteByHand("np-image-*")
				f.breakUploads()
				putBack(f)
				f.world.SetStorageHung("kvm1", true)
				f.tryToApply(10 * time.Minute)
				f.checkFailedWith(state.StartUp, "may be only partly put back")
			})
		})
	}
}
