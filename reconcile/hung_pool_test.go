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

// newLabWithShare returns one host with vm[0] in a local pool, and instance.nas on a share.
func newLabWithShare(t *testing.T) *lab {
	l := newLab(t, 1, false)
	l.startController()
	l.wantInstances(1)
	onShare := l.spec.Instances[0]
	onShare.Address, onShare.Name, onShare.Metadata = "instance.nas", "nas", nil
	l.spec.Instances[0].Pool, onShare.Pool = "pool.vms", l.addPoolOfTheOtherKind()
	l.spec.Instances = append([]spec.Instance{onShare}, l.spec.Instances...)
	l.apply()
	return l
}

func (l *lab) recordedPools() []state.PoolInventory {
	h, _ := l.rec.State().Hosts.Get("host.kvm1")
	return h.Inventory.Pools
}

func (l *lab) killGuests() (local, onShare *state.Instance) {
	local, _ = l.vm(0)
	onShare, _ = l.rec.State().Instances.Get("instance.nas")
	l.must(l.openHost(1).DestroyDomain(l.t.Context(), local.UUID))
	l.must(l.openHost(1).DestroyDomain(l.t.Context(), onShare.UUID))
	return local, onShare
}

func TestHungPoolAffectsOnlyItsGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLabWithShare(t)
		defer l.kill()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(3 * time.Minute)
		before := l.recordedPools()
		l.world.SetPoolHung("kvm1", "/srv/other", true)
		time.Sleep(2 * time.Minute)
		l.expectAttention("pool /srv/other isn't usable: " + string(hypervisor.PoolHung))

		local, onShare := l.killGuests()
		time.Sleep(time.Hour)
		if l.powerOf(local.UUID) != hypervisor.PowerRunning || l.powerOf(onShare.UUID).Active() {
			t.Errorf("want only the local guest running:\n%s", l.dump())
		}
		for _, op := range l.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("%s of %s is %s: %s", op.Action, op.Instance, op.Phase, op.Error)
			}
		}
		seen := l.c.LastObservation().Hosts["host.kvm1"]
		if !seen.Reachable || len(seen.Absent) > 0 || !slices.Equal(l.recordedPools(), before) {
			t.Errorf("reachable %t, absent %v, pools %v, were %v", seen.Reachable, seen.Absent, l.recordedPools(), before)
		}
		if warnings := fmt.Sprint(l.plan().Warnings); !strings.Contains(warnings, "pool /srv/other of host.kvm1") {
			t.Errorf("the plan warns %s", warnings)
		}

		l.world.SetPoolHung("kvm1", "/srv/other", false)
		time.Sleep(5 * time.Minute)
		l.expectAttention()
		l.checkConverged()
	})
}

func TestRepairsGoOnOnceThePoolOfAVolumeIsBack(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Hosts = l.spec.Hosts[:1]
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = "pool.vms", l.addPoolOfTheOtherKind()
		l.apply()
		defer l.startDriftController(driftcontrol.Options{Housekeeping: 24 * time.Hour})()
		l.world.SetPoolHung("kvm1", "/srv/other", true)
		time.Sleep(3 * time.Minute)
		l.must(l.openHost(1).DestroyDomain(t.Context(), l.only().UUID))
		time.Sleep(time.Hour)
		whileHung := l.runningTotal()
		l.world.SetPoolHung("kvm1", "/srv/other", false)
		if time.Sleep(2 * time.Minute); whileHung != 0 || l.runningTotal() != 1 {
			t.Errorf("%d ran while the pool hung\n%s", whileHung, l.dump())
		}
	})
}

func TestGuestsNeedNoStorageDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLabWithShare(t)
		defer l.kill()
		stop := l.startDriftController(driftcontrol.Options{})
		l.world.SetStorageHung("kvm1", true)
		time.Sleep(2 * time.Minute)
		l.expectAttention("storage driver hangs", "storage driver hangs")
		local, _ := l.killGuests()
		time.Sleep(2 * time.Minute)
		stop()
		if l.runningTotal() != 2 {
			t.Fatalf("the guests weren't restarted:\n%s", l.dump())
		}
		l.do(plan.Ask{Action: plan.AskReboot, Instance: local.Address})
		l.setPower(spec.Stopped)
		l.apply()
		if l.runningTotal() != 0 {
			t.Errorf("the guests weren't stopped:\n%s", l.dump())
		}
	})
}

// QEMU would boot from an image whose upload has broken off, and only the storage driver can tell.
func TestNoBlindStartOnAHalfImage(t *testing.T) {
	for name, putBack := range map[string]func(*lab){
		"a start": (*lab).failStartOnLostImage,
		"an apply": func(l *lab) {
			l.tryToApply(10 * time.Minute)
			l.must(l.openHost(1).DestroyDomain(l.t.Context(), l.only().UUID))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				l.deleteByHand("np-image-*")
				l.breakUploads()
				putBack(l)
				l.world.SetStorageHung("kvm1", true)
				l.tryToApply(10 * time.Minute)
				l.checkFailedWith(state.StartUp, "may be only partly put back")
			})
		})
	}
}
