package simulation

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// recoveryDeadline is how long after a host's death its guests must run again, and after its return the host be up.
const recoveryDeadline = sim.LeaseExpiry + 4*time.Minute

// checkHostLoss cuts the power of a host of the healthy fleet, and applies nothing. Its guests must come back by
// themselves where there is room, and stay there when the host returns.
func (s *simulation) checkHostLoss() {
	host := s.pickHostToLose()
	if host == "" || !s.workload.fencing.Enabled {
		return
	}
	s.count("drill")
	guests, died := s.newestRecord().Residents(hostAddress(host)), time.Now()
	s.loseHost(host)
	if !s.awaitChecking(func(st state.State) bool {
		return st.HostFencing(hostAddress(host)).Stage == state.HostFenced && len(st.Running()) == 0 &&
			len(s.findStranded(guests)) == 0
	}) {
		s.stuckf("I6: %s has been dead for %s, and %v don't run: %+v", host, recoveryDeadline, s.findStranded(guests),
			s.newestRecord().HostFencing(hostAddress(host)))
	}
	s.checkPriorities(died)
	before := s.newestRecord()
	s.bringBack(host)
	for _, a := range s.newestRecord().Residents(hostAddress(host)) { // One that has had no host may get this one.
		if in, ok := before.Instances.Get(string(a)); ok && in.Host != hostAddress(host) {
			s.failf("I8: %s has moved back to %s unasked", a, host)
		}
	}
	s.resolveWhere(isFrozen) // A guest in Ceph is frozen if its blocklisted copy was seen running.
	s.applyAndWait()
	s.check()
	s.checkActive()
	s.judgeRemedies()
}

// drillsSilentSwitch reports whether nothing but a switch can prove that a host is dead.
func (f features) drillsSilentSwitch() bool { return f.hasFencing && !f.hasLeases }

// checkSilentSwitch cuts a host of the healthy fleet off, together with its only switch. The witness knows that it runs
// on, so it must not be called fenced.
func (s *simulation) checkSilentSwitch() {
	host := hostName(0)
	s.log("%s and its switch are cut off", host)
	s.world.SetSwitchFault(host, "", sim.SwitchSilent)
	s.world.SetCondition(host, sim.Cut)
	s.awaitChecking(func(st state.State) bool {
		f := st.HostFencing(hostAddress(host))
		return f.Stage == state.HostFencing && f.Waits != ""
	})
	// If none of its guests could come back, its switch isn't even tried.
	if f := s.newestRecord().HostFencing(hostAddress(host)); !s.failed() && f.Waits == "" {
		s.stuckf("I6: %s and its switch have been silent for %s, and nothing says why it waits: %+v", host,
			recoveryDeadline, f)
	}
	s.bringBack(host)
}

// drillsBlocklist reports whether the fleet can do without a host whose power stays on. A shared volume group can't.
func (f features) drillsBlocklist() bool {
	return f.layout.share == cephPool && !f.layout.has(sharedGroup) && f.hasLeases
}

// loseHost cuts a host's power. With Ceph and leases it cuts only its cables, also those of its switches, so that its
// guests run on and nothing but the blocklist stops them.
func (s *simulation) loseHost(host string) {
	if !s.drillsBlocklist() {
		s.log("%s dies, and nobody helps", host)
		s.world.SetCondition(host, sim.Down)
		return
	}
	s.count("drill with the blocklist")
	s.log("%s is cut off from everything, and nobody helps", host)
	for _, plug := range []string{"", "a", "b"} {
		s.world.SetSwitchFault(host, plug, sim.SwitchSilent)
	}
	s.world.SetCondition(host, sim.Cut)
	s.world.SetLeaseCut(host, true)
	s.world.SetCephCut(host, true)
}

// pickHostToLose returns a host that has a fence device and a guest that can come back elsewhere, or "".
func (s *simulation) pickHostToLose() string {
	st := s.newestRecord()
	fits := func(a spec.Address) bool {
		in, _ := st.Instances.Get(string(a))
		return s.canComeBack(a) && (!s.drillsBlocklist() || !in.HasLocalData())
	}
	order := s.random.Perm(hostCount)
	for _, r := range st.Replicas.All() { // A failover is preferred.
		in, _ := st.Instances.Get(string(r.Instance))
		if want := st.Desired.Index.Instances[r.Instance]; want != nil && s.canFailOver(st, in, want) {
			order = slices.Insert(order, 0, slices.IndexFunc(s.workload.spec().Hosts, func(h spec.Host) bool {
				return h.Address == in.Host
			}))
		}
	}
	for _, i := range order {
		if (wiring[i] != nil || s.workload.fencing.Leases != "") &&
			slices.ContainsFunc(st.Residents(hostAddress(hostName(i))), fits) {
			return hostName(i)
		}
	}
	return ""
}

// canComeBack reports whether a guest plainly needs nothing of its host, and another host has room for it.
func (s *simulation) canComeBack(address spec.Address) bool {
	st := s.newestRecord()
	in, _ := st.Instances.Get(string(address))
	want := st.Desired.Index.Instances[address]
	startsWithHost := func(d sim.DomainTruth) bool { return d.UUID == in.UUID && d.Autostart }
	if in != nil && in.HasAutostart() && slices.ContainsFunc(s.world.Truth().Domains, startsWithHost) {
		return false // Its host would start it again. It may have been adopted with that.
	}
	if in != nil && want != nil && s.canFailOver(st, in, want) {
		return true
	}
	if in == nil || want == nil || in.Stopped || hasRecordedStop(in) || want.Group == "group.pair" ||
		st.HasUnsavedTPM(in) && !in.HasLocalData() ||
		slices.ContainsFunc(in.AttachedVolumes(), in.Travels) || in.Assignment != nil {
		return false
	}
	if c, _ := st.UsableReplica(in); want.Replica != nil && (c != nil || want.Replica.MaxAge > 0) {
		return false // It waits rather than give up newer data.
	}
	if in.HasLocalData() && want.OnHostLoss != spec.LossRebuild &&
		(want.OnHostLoss != spec.LossRestore || len(st.BackupsOf(in.UUID)) == 0) {
		return false
	}
	isRival := func(other spec.Address) bool {
		return want.Group != "" && st.Desired.Group(other) == st.Desired.Group(address)
	}
	for i := range hostCount {
		if to := hostAddress(hostName(i)); to != in.Host && s.hasRoom(hostName(i), in.Size) &&
			!slices.ContainsFunc(st.Residents(to), isRival) {
			return true
		}
	}
	return false
}

// canFailOver reports whether a guest plainly must start on its replica, whose host has room for it.
func (s *simulation) canFailOver(st state.State, in *state.Instance, want *spec.Instance) bool {
	c, _ := st.UsableReplica(in)
	isRival := func(other spec.Address) bool {
		return want.Group != "" && st.Desired.Group(other) == st.Desired.Group(in.Address)
	}
	return c != nil && want.OnHostLoss == spec.LossRestore && want.Replica != nil && want.Replica.MaxAge == 0 &&
		want.Group != "group.pair" && !slices.ContainsFunc(st.Residents(c.Host), isRival) &&
		!in.Stopped && !hasRecordedStop(in) && in.Assignment == nil && !st.HasUnsavedTPM(in) &&
		s.hasRoom(c.Host.Short(), in.Size)
}

// findStranded returns those of the guests that could run, and don't.
func (s *simulation) findStranded(guests []spec.Address) []spec.Address {
	runs, st := s.world.Truth().Runs, s.newestRecord()
	return slices.DeleteFunc(slices.Clone(guests), func(address spec.Address) bool {
		in, ok := st.Instances.Get(string(address))
		return !ok || runs[in.UUID] != nil && s.world.HostTruth(runs[in.UUID][0]).Condition == sim.Up ||
			!s.canComeBack(address)
	})
}

// checkPriorities checks that no evacuation since some time has overtaken one of its plan with a higher priority.
func (s *simulation) checkPriorities(since time.Time) {
	st := s.newestRecord()
	var all []*state.Operation
	for _, op := range st.Operations.All() {
		if op.Kind.FromDead() && op.Started.After(since) && st.Desired.Index.Instances[op.Instance] != nil {
			all = append(all, op)
		}
	}
	priority := func(op *state.Operation) int { return st.Desired.Index.Instances[op.Instance].Priority }
	for _, high := range all {
		for _, low := range all {
			if high.Request != low.Request || priority(high) <= priority(low) || len(high.After) > 0 {
				continue
			}
			if s.count("priorities compared"); low.Started.Before(high.Started) {
				s.failf("fencing: %s was evacuated before %s, whose priority is higher", low.Instance, high.Instance)
			}
		}
	}
}

// bringBack ends a host's outage, and checks that it is taken back.
func (s *simulation) bringBack(host string) {
	s.log("%s is up", host)
	if s.mendHosts(); s.world.HostTruth(host).Blocked {
		time.Sleep(time.Minute) // It must not be let in yet.
		s.endShutOutGuests()
	}
	s.awaitChecking(func(st state.State) bool { return st.HostFencing(hostAddress(host)).Stage == state.HostUp })
	s.checkHostsUp()
}

func (s *simulation) checkHostsUp() {
	for i := range hostCount {
		if s.world.HostTruth(hostName(i)).Blocked {
			s.stuckf("I6: %s stays on Ceph's blocklist", hostName(i))
		}
		if f := s.newestRecord().HostFencing(hostAddress(hostName(i))); f.Stage != state.HostUp {
			s.stuckf("I6: %s stays %s: %s", hostName(i), f.Stage, f.Waits)
		}
	}
}

// awaitChecking checks the invariants until one is broken or something is done. It reports false after recoveryDeadline.
func (s *simulation) awaitChecking(isDone func(state.State) bool) bool {
	for began := time.Now(); time.Since(began) < recoveryDeadline; {
		time.Sleep(20 * time.Second)
		if s.check(); s.failed() || isDone(s.newestRecord()) {
			return true
		}
	}
	return false
}

// TestLockStopsWhatALieBegins cuts a host off just as its switches begin to lie. With leases it is not fenced. Without
// them it is, and the locks of their disks keep its guests from running twice.
func TestLockStopsWhatALieBegins(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	checkScenario(t, "lie", 0, 3, 4)
}

func simulateLie(t *testing.T, seed uint64, _ time.Duration) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, seed, plainFeatures()) // No guest would be given new disks.
		s.keepsLies, s.hasLeases = true, seed%2 == 1
		s.begin()
		s.applyAndWait()
		time.Sleep(time.Minute)
		i := 0
		for i < hostCount && !slices.ContainsFunc(s.newestRecord().Residents(hostAddress(hostName(i))), s.canComeBack) {
			i++
		}
		for _, plug := range slices.Concat(wiring[i]...) {
			s.setSwitchFault(hostName(i), plug, sim.SwitchLies)
		}
		guests := s.world.HostTruth(hostName(i)).Guests
		s.world.SetCondition(hostName(i), sim.Cut)
		locked := s.awaitChecking(func(state.State) bool { return s.ledger.violations > 0 })
		if hasLeases := s.workload.fencing.Leases != ""; locked == hasLeases {
			s.failf("a lock was needed: %t; there are leases: %t", locked, hasLeases)
		}
		s.bringBack(hostName(i))
		if now := s.world.HostTruth(hostName(i)).Guests; !slices.Equal(now, guests) {
			s.failf("%s ran %v, and now runs %v", hostName(i), guests, now)
		}
		time.Sleep(10 * time.Second)
		s.checkConverged()
		s.shutDown()
	})
	return s
}

// TestBlocklistStopsCutOffHost cuts all cables of a host whose guests are in Ceph, and so outlive its lease.
func TestBlocklistStopsCutOffHost(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	checkScenario(t, "blocklist", 0, 3)
}

func simulateCutOffHost(t *testing.T, seed uint64, _ time.Duration) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		f := plainFeatures()
		f.layout.share, f.hasLeases = cephPool, true
		s = newSimulation(t, seed, f)
		s.begin()
		s.applyAndWait()
		time.Sleep(time.Minute)
		s.checkHostLoss()
		if s.shutDown(); s.fencings["drill with the blocklist"] == 0 {
			s.harnessf("no host was cut off with guests in Ceph")
		}
	})
	return s
}
