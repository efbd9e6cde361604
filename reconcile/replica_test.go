package reconcile_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// shelveOnFirst shelves a guest of the first host, and returns what its disks hold.
func (f *fleet) shelveOnFirst() []sim.Data {
	f.wantInstances(1)
	f.applyOnFirst()
	want := f.writeAll(1)
	f.setPower(spec.Shelved)
	f.apply()
	return want
}

func removeFirst(f *fleet) { f.spec.Hosts = f.spec.Hosts[1:] }

func TestShelvedGuestOutlivesItsHost(t *testing.T) {
	dies := func(host int) func(*fleet) { return func(f *fleet) { f.killHost(host) } }
	isCut := func(f *fleet) { f.world.SetCondition("kvm1", sim.Cut) }
	isPurged := func(f *fleet) { f.passDays(2) }
	for name, events := range map[string][]func(*fleet){
		"silent":          {isCut},
		"two die in turn": {dies(1), dies(2)},
		"removed":         {removeFirst, isPurged, isCut},
		"two are removed": {removeFirst, removeFirst, isPurged},
		"two are drained": {drainFirst, func(f *fleet) { f.setMode(2, spec.ModeDrain) }, func(f *fleet) {
			f.spec.Hosts = f.spec.Hosts[2:]
		}, isPurged},
		"after a takeover": {func(f *fleet) { f.loseRecord(); f.takeover(); f.killHost(1) }},
		"with an old record": {func(f *fleet) {
			old := f.rec.State()
			f.applyEach(dies(1), func(f *fleet) {
				f.world.SetCondition("kvm1", sim.Up)
				f.setMode(1, spec.ModeActive)
			}, isPurged)
			f.kill()
			f.useOldRecord(old)
			f.startController()
			f.takeover()
		}},
	} {
		for _, shared := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, shared=%t", name, shared), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 3, shared)
					f.startController()
					defer func() { f.kill() }()
					want := f.shelveOnFirst()
					f.applyEach(events...)
					f.setPower(spec.Running)
					f.apply()
					f.checkSees("when it is back", want)
				})
			})
		}
	}
}

func TestShelvedImagesStayIfTheirReplicaIsLost(t *testing.T) {
	for _, afterApproval := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			want, hosts := f.shelveOnFirst(), f.spec.Hosts
			s, _ := f.rec.State().Shelved.Get("instance.vm[0]")
			file := s.Replica.Images[0].Disk.Path
			removeFirst(f)
			if afterApproval {
				f.c.Halt()
				f.approve()
			}
			f.must(f.openHost(2).DeleteVolume(t.Context(), f.poolOfFile(file), disk.NameOf(file)))
			f.kill()
			f.startController()
			f.passDays(1)
			f.apply()
			f.passDays(2)
			if afterApproval {
				f.checkFailedWith(state.CopyShelvedImages, disk.NameOf(file))
			}
			f.spec.Hosts = hosts
			f.setPower(spec.Running)
			f.apply()
			f.checkSees("when it is back", want)
		})
	}
}
