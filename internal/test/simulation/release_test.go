package simulation

import (
	"cmp"
	"path"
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

// TestReleaseUnderFaults retires each host in turn while calls fail and leaders die, and adds it again at once.
func TestReleaseUnderFaults(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	checkScenario(t, "release", 0, 1)
}

// TestReleaseOfReplicasUnderFaults does the same with hosts that have replicas, which must catch up elsewhere.
func TestReleaseOfReplicasUnderFaults(t *testing.T) {
	tier.Of(t, tier.All)
	checkScenario(t, "release of replicas", 0, cmp.Or(*firstSeed, 63))
}

func simulatePlainRelease(t *testing.T, seed uint64, _ time.Duration) *simulation {
	f := plainFeatures()
	f.chorePercent = 50
	return simulateRelease(t, seed, f)
}

func simulateReleaseOfReplicas(t *testing.T, seed uint64, _ time.Duration) *simulation {
	f := plainFeatures()
	f.hasReplicas, f.hasTPMs = true, true
	return simulateRelease(t, seed, f)
}

func simulateRelease(t *testing.T, seed uint64, f features) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, seed, f)
		s.begin()
		s.applyAndWait()
		kinds := []sim.FaultKind{sim.Late, sim.Lose, sim.Drop, sim.Fail, sim.Late}
		for i := 0; i < hostCount && !s.failed(); i++ {
			s.retireAndReturn(i, kinds[i%len(kinds)])
		}
		if s.shutDown(); s.fencings["host released with an image"] == 0 {
			s.harnessf("no host with an image was released")
		}
	})
	return s
}

// retireAndReturn releases a host, and then drains another one into it before a late deletion can have arrived.
func (s *simulation) retireAndReturn(i int, kind sim.FaultKind) {
	host := hostName(i)
	s.workload.activateAll()
	s.workload.modes[i] = spec.ModeDrain
	s.applyAndWait()
	s.checkReplicasCatchUp()
	for range s.newestRecord().Trash.Len() * 2 {
		s.purge()
	}
	if len(s.newestRecord().Residents(hostAddress(host))) > 0 {
		s.log("%s can't be drained", host)
		return
	}
	if len(s.imagesOn(host)) > 0 {
		s.count("host released with an image")
	}
	s.releaseUnderFault(host, kind)

	s.workload.retired = ""
	s.workload.activateAll()
	s.workload.modes[(i+1)%hostCount] = spec.ModeDrain
	s.applyAndWait()
	time.Sleep(maxLateDelay)
	s.check()
	disks := s.world.Truth().Disks
	for _, d := range disks {
		isBacking := func(b sim.DiskTruth) bool { return b.Host == d.Host && b.Path == d.BackingPath }
		if d.BackingPath != "" && !slices.ContainsFunc(disks, isBacking) {
			s.failf("I2: %s on %s has lost its image", d.Path, d.Host)
		}
	}
}

// releaseUnderFault removes the block of an empty host. One deletion there goes wrong, and the leader may die.
func (s *simulation) releaseUnderFault(host string, kind sim.FaultKind) {
	s.workload.retired = host
	s.inject(sim.Fault{Kind: kind, Host: host, Method: "DeleteVolume", After: maxLateDelay, Times: 1})
	s.inject(sim.Fault{Kind: sim.Delay, Host: host, Method: "ResizeVolume", After: 5 * time.Second, Times: 1})
	s.apply(time.Minute, plan.Options{AllowPartial: true})
	if m := s.leader(); m != nil && s.random.IntN(2) == 0 {
		time.Sleep(time.Second)
		s.killMember(m)
		s.restartMember(m)
	}
	if s.replicas.Load() != nil {
		s.moveReplicasUnderFaults()
	}
	if !s.awaitChecking(func(st state.State) bool {
		h, known := st.Hosts.Get(string(hostAddress(host)))
		return !known || !h.Claimed
	}) {
		s.stuckf("I6: %s isn't released", host)
	}
	if left := s.imagesOn(host); len(left) > 0 {
		s.stuckf("I6: %s was released with %v", host, left)
	}
	if left := s.newestRecord().ReplicasOn(hostAddress(host)); len(left) > 0 {
		s.stuckf("I6: %s was released with the replica of %s", host, left[0].Instance)
	}
	s.world.ClearFaults(host)
}

// moveReplicasUnderFaults waits until a retired host has no file of a replica. Those stay until the new copies are
// whole, and then pass through the trash.
func (s *simulation) moveReplicasUnderFaults() {
	wait := func(d time.Duration, each func()) {
		for began := time.Now(); time.Since(began) < d && !s.failed(); {
			each()
			time.Sleep(15 * time.Second)
			s.runDueTasks()
			s.check()
		}
	}
	wait(2*time.Minute, s.injectReplicaFault)
	s.replicas.Load().takeRoundTrap(true)
	wait(4*time.Minute, func() {})
	s.applyAndWait()
	s.checkReplicasCatchUp()
	wait(retention, func() {})
	s.runHousekeeping()
	s.applyAndWait()
}

// imagesOn returns the cached images in a host's local pools, without their markers.
func (s *simulation) imagesOn(host string) (names []string) {
	for _, d := range s.world.Truth().Disks {
		if d.Host == host && strings.HasPrefix(d.Name, "np-image-") && path.Ext(d.Name) != ".ok" {
			names = append(names, d.Name)
		}
	}
	return names
}
