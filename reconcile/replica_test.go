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
func (l *lab) shelveOnFirst() []sim.Data {
	l.wantInstances(1)
	l.applyOnFirst()
	want := l.writeAll(1)
	l.setPower(spec.Shelved)
	l.apply()
	return want
}

func removeFirst(l *lab) { l.spec.Hosts = l.spec.Hosts[1:] }

func TestShelvedGuestOutlivesItsHost(t *testing.T) {
	dies := func(host int) func(*lab) { return func(l *lab) { l.killHost(host) } }
	isCut := func(l *lab) { l.world.SetCondition("kvm1", sim.Cut) }
	isPurged := func(l *lab) { l.passDays(2) }
	for name, events := range map[string][]func(*lab){
		"silent":          {isCut},
		"two die in turn": {dies(1), dies(2)},
		"removed":         {removeFirst, isPurged, isCut},
		"two are removed": {removeFirst, removeFirst, isPurged},
		"two are drained": {drainFirst, func(l *lab) { l.setMode(2, spec.ModeDrain) }, func(l *lab) {
			l.spec.Hosts = l.spec.Hosts[2:]
		}, isPurged},
		"after a takeover": {func(l *lab) { l.loseRecord(); l.takeover(); l.killHost(1) }},
		"with an old record": {func(l *lab) {
			old := l.rec.State()
			l.applyEach(dies(1), func(l *lab) {
				l.world.SetCondition("kvm1", sim.Up)
				l.setMode(1, spec.ModeActive)
			}, isPurged)
			l.kill()
			l.useOldRecord(old)
			l.startController()
			l.takeover()
		}},
	} {
		for _, shared := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, shared=%t", name, shared), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 3, shared)
					l.startController()
					defer func() { l.kill() }()
					want := l.shelveOnFirst()
					l.applyEach(events...)
					l.setPower(spec.Running)
					l.apply()
					l.checkSees("when it is back", want)
				})
			})
		}
	}
}

func TestShelvedImagesStayIfTheirReplicaIsLost(t *testing.T) {
	for _, afterApproval := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			want, hosts := l.shelveOnFirst(), l.spec.Hosts
			s, _ := l.rec.State().Shelved.Get("instance.vm[0]")
			file := s.Replica.Images[0].Disk.Path
			removeFirst(l)
			if afterApproval {
				l.c.Halt()
				l.approve()
			}
			l.must(l.openHost(2).DeleteVolume(t.Context(), l.poolOfFile(file), disk.NameOf(file)))
			l.kill()
			l.startController()
			l.passDays(1)
			l.apply()
			l.passDays(2)
			if afterApproval {
				l.checkFailedWith(state.CopyShelvedImages, disk.NameOf(file))
			}
			l.spec.Hosts = hosts
			l.setPower(spec.Running)
			l.apply()
			l.checkSees("when it is back", want)
		})
	}
}
