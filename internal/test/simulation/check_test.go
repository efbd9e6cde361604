package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// ledger holds the simulation's own observations and the acknowledgements it received. It never relies on the
// controllers' view of the hosts.
type ledger struct {
	violations   int                        // number of the world's violations already checked
	acked        map[uint64]string          // digests of revisions whose apply was acknowledged
	digests      map[uint64]digest          // digests of the record, by log index
	foreign      map[string]sim.DomainTruth // unmanaged guests, by host
	lateArrivals map[string]bool            // "host UUID" of domains that were active where no plan had them
	colocated    map[guestPair]bool         // guests that came to share a host while not in one group
}

type digest struct{ member, sum string }

func newLedger() ledger {
	return ledger{
		acked: map[uint64]string{}, digests: map[uint64]digest{}, foreign: map[string]sim.DomainTruth{},
		lateArrivals: map[string]bool{},
	}
}

// check verifies the invariants that the judge leaves out against the true state of the hosts, and compares the members
// with each other. Then the guests write.
func (s *simulation) check() {
	before, sure := s.confirmedRecord()
	truth := s.liveTruth()
	st := s.newestRecord()
	s.followPower()
	s.noteKinds(st)
	s.noteReplicaFiles(st)
	s.noteLegacyHosts(st)
	s.noteCoverage(st)
	s.checkWorld(truth)
	s.checkForeign(truth)
	s.checkRows(st)
	s.checkAcknowledged(st)
	s.checkMembers()
	if sure {
		s.checkKnown(truth, before, st)
		s.checkCapacity(truth, st)
		s.checkHardware(truth, st)
		s.checkSpread(truth, st)
		s.checkSilence(truth, st)
	}
	s.letGuestsWrite(truth)
}

// confirmedRecord returns the newest known record. sure is true if the leader has just been confirmed, so no newer
// record exists.
func (s *simulation) confirmedRecord() (st state.State, sure bool) {
	m := s.leader()
	sure = m != nil && m.up() && s.leads(m)
	if st = s.newestRecord(); sure && m.node.State().Index < st.Index {
		s.failf("I3: %s leads at entry %d, entry %d was applied before", m.id, m.node.State().Index, st.Index)
	}
	return st, sure
}

// noteKinds keeps the kinds of the operations and the failed adoptions, which the record may drop later.
func (s *simulation) noteKinds(st state.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, op := range st.Operations.All() {
		s.kinds[id] = op.Kind
		if op.Action == state.Adopt && op.Phase.Final() && op.Phase != state.Done {
			s.failedAdoptions.Store(op.Instance, true)
		}
	}
}

// checkWorld reports the violations that the simulated hypervisors detected: a guest on two hosts (I1), a disk deleted
// while in use (I2), a disk with two writers, or a guest booted from an incomplete disk.
func (s *simulation) checkWorld(truth sim.Truth) {
	for _, v := range truth.Violations[s.ledger.violations:] {
		if v.Kind == sim.OldDisk { // A revert causes one too. The judge tells them apart.
			continue
		}
		if v.Kind == sim.DiskTwice && s.keepsLies {
			continue
		}
		s.failf("%s of %s on %v %s", v.Kind, v.UUID, v.Hosts, v.Path)
	}
	s.ledger.violations = len(truth.Violations)
}

// checkKnown checks that every running managed domain is in the record, which is written before a host is changed.
func (s *simulation) checkKnown(truth sim.Truth, before, after state.State) {
	known := map[string]bool{}
	for _, st := range []state.State{before, after} {
		for _, in := range st.Instances.All() {
			known[in.UUID] = true
		}
	}
	for _, d := range truth.Domains {
		if d.Stamp != nil && d.Power == hypervisor.PowerRunning && !known[d.UUID] && !s.isRestamped(d) {
			s.failf("I1: %s runs on %s, and the record doesn't know it", d.Name, d.Host)
		}
	}
}

// checkRows checks that the rows of the record agree about disks (I2).
func (s *simulation) checkRows(st state.State) {
	for _, in := range st.Instances.All() {
		op, r := st.Busy(in.Address), st.ReplicaOf(in)
		if op == nil && in.Phase == state.Active && in.IsVolumeBacked() &&
			!slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Boots() }) {
			s.failf("I2: %s lacks its boot volume", in.Address)
		}
		if op != nil && op.IsFailover() && r != nil && r.Copy != nil && r.Copy.At.Before(op.DataAt) && st.ClockJump.IsZero() {
			s.failf("I2: the failover of %s claims newer data than its replica has", in.Address)
		}
	}
	for _, r := range st.Replicas.All() {
		if in, ok := st.Instances.Get(string(r.Instance)); !ok || in.UUID != r.UUID {
			s.failf("I2: the record has a replica of %s, but not that instance", r.Instance)
		}
	}
}

// checkAcknowledged checks that acknowledged revisions stay in the record (I3) and that the revision never decreases.
func (s *simulation) checkAcknowledged(st state.State) {
	for n, want := range s.ledger.acked {
		if n > st.Revision {
			s.failf("I3: revision %d was acknowledged, the newest is %d", n, st.Revision)
		}
		if rev, ok := st.RevisionByNumber(n); ok && rev.Digest != want {
			s.failf("I3: revision %d is not the one that was acknowledged", n)
		}
	}
}

// digestEvery is the number of steps between comparisons of the records. They are costly, and a difference lasts.
const digestEvery = 8

// checkMembers checks that members that have applied the same entries have byte-identical records, even after
// restarting from their logs (I4).
func (s *simulation) checkMembers() {
	for _, m := range s.members {
		if !m.up() {
			continue
		}
		if st := m.node.State(); s.counts.Steps%digestEvery == 0 || s.healed {
			sum := state.Digest(st)
			if was, ok := s.ledger.digests[st.Index]; ok && was.sum != sum {
				s.failf("I4: at entry %d member %s has another record than %s had", st.Index, m.id, was.member)
			}
			s.ledger.digests[st.Index] = digest{m.id, sum}
		}
		select {
		case <-m.node.Down():
			s.stuckf("member %s is down: %v", m.id, m.node.Err())
		default:
		}
	}
}

// checkCapacity checks that no host exceeds its capacity (I5), counting incoming migrations. It ignores a guest that is
// recorded on another host, because a late call moved it, not a plan, and one that an outsider made on a full host.
func (s *simulation) checkCapacity(truth sim.Truth, st state.State) {
	cpus, ram := map[string]int{}, map[string]int64{}
	for _, d := range truth.Domains {
		if !d.Power.Active() || !s.isPlanned(st, d) || s.isSqueezedIn(d) {
			continue
		}
		cpus[d.Host] += d.VCPUs - d.Pinning.Assignment.Asked().PinnedVCPUs()
		ram[d.Host] += d.MemoryMiB - d.Pinning.Assignment.HugeMiB()
	}
	for host := range cpus {
		if cpus[host] > hostCPUs || ram[host] > hostRAM {
			s.failf("I5: %d vCPUs and %d MiB run on %s", cpus[host], ram[host], host)
		}
	}
}

// isPlanned reports whether a domain is recorded on its host or as migrating there. Unmanaged domains always count.
func (s *simulation) isPlanned(st state.State, d sim.DomainTruth) bool {
	if d.Stamp == nil {
		return true
	}
	for _, in := range st.Instances.All() {
		if in.UUID != d.UUID {
			continue
		}
		op := st.Busy(in.Address)
		return in.Host.Short() == d.Host || op != nil && op.To.Short() == d.Host
	}
	return false
}

// checkForeign checks that unmanaged domains keep their definitions (I7). The judge sees to their power and data.
func (s *simulation) checkForeign(truth sim.Truth) {
	found := 0
	for _, d := range truth.Domains {
		was, ok := s.ledger.foreign[d.Host]
		if !ok || d.UUID != was.UUID {
			continue
		}
		found++
		if d.Definition.Name != was.Definition.Name || len(d.Disks) != len(was.Disks) || d.Starts != was.Starts ||
			d.Stamp != nil {
			s.failf("I7: the foreign guest on %s is not as it was", d.Host)
		}
	}
	if found != len(s.ledger.foreign) {
		s.failf("I7: %d of %d foreign guests are left", found, len(s.ledger.foreign))
	}
}

// checkConverged checks that the fleet has reached the desired state once the faults have ended.
func (s *simulation) checkConverged() {
	_, c := s.pickController()
	if c == nil {
		s.stuckf("nobody leads in the end")
		return
	}
	p := &plan.Plan{}
	var waiting []spec.Address
	for _, part := range s.workload.parts() {
		own, _, err := c.Plan(context.Background(), part, plan.Options{})
		if err != nil {
			s.stuckf("I6: the last plan: %v", err)
			return
		}
		waiting = append(waiting, s.dropErrorsOfRoom(c, own, part)...)
		p.Changes, p.Errors = append(p.Changes, own.Changes...), append(p.Errors, own.Errors...)
		p.Unplaced = append(p.Unplaced, own.Unplaced...)
	}
	for i := range p.Changes {
		s.stuckf("I6: still to do: %s %s %s->%s %s", p.Changes[i].Action, p.Changes[i].Address,
			p.Changes[i].From, p.Changes[i].To, p.Changes[i].Reason.Message)
	}
	for _, e := range p.Errors {
		s.stuckf("I6: the last plan: %+v", e)
	}
	st := s.newestRecord()
	for id, op := range st.Operations.All() {
		if !op.Phase.Final() {
			s.stuckf("I6: operation %s %s %s is %s: %s", id, op.Action, op.Instance, op.Phase, op.Error)
		}
	}
	s.checkActive()
	s.checkGuests(st, p, waiting)
	s.checkAssignments(st)
	s.checkHostsUp()
	for _, d := range s.world.Truth().Domains {
		if d.Quiesced && !s.isThawedByRound(d) {
			s.stuckf("I6: the file systems of %s on %s stay frozen", d.Name, d.Host)
		}
	}
	for _, m := range s.members {
		isBehind := func() bool { return m.up() && m.node.State().Index < st.Index }
		if isBehind() {
			time.Sleep(time.Second) // The leader may just have committed an entry.
		}
		if isBehind() {
			s.stuckf("I4: member %s is at entry %d in the end, others at %d", m.id, m.node.State().Index, st.Index)
		}
	}
}

// checkActive checks that no instance is left frozen or half made.
func (s *simulation) checkActive() {
	for a, in := range s.newestRecord().Instances.All() {
		if in.Phase != state.Active {
			s.stuckf("I6: %s is %s on %s: %s; it is %s", a, in.Phase, in.Host, in.Why, s.describeDomains(in.UUID))
		}
	}
}

// describeDomains describes the domains with a UUID and the hosts they are really on.
func (s *simulation) describeDomains(uuid string) (all []string) {
	for _, d := range s.world.Truth().Domains {
		if d.UUID == uuid && d.Stamp != nil {
			all = append(all, fmt.Sprintf("%s on %s, generation %d", d.Power, d.Host, d.Stamp.Generation))
		}
	}
	return all
}

// checkGuests checks that exactly the desired guests run, each on its recorded host. Those of the blocks that wait for
// room may run on.
func (s *simulation) checkGuests(st state.State, plan *plan.Plan, waiting []spec.Address) {
	runs := map[string]string{}
	for _, d := range s.world.Truth().Domains {
		if d.Stamp != nil && d.Power == hypervisor.PowerRunning {
			runs[d.UUID] = d.Host
		}
	}
	unplaced := map[spec.Address]bool{} // there may be no room for all
	for i := range plan.Unplaced {
		unplaced[plan.Unplaced[i].Address] = true
	}
	wanted := s.workload.spec().Instances
	for i := range wanted {
		in, ok := st.Instances.Get(string(wanted[i].Address))
		if !ok && unplaced[wanted[i].Address] || ok && hasRecordedStop(in) { // Nobody wants the latter to run.
			continue
		}
		if !ok || !unplaced[in.Address] && runs[in.UUID] != in.Host.Short() {
			s.stuckf("I6: %s is wanted and doesn't run where the record says: %+v", wanted[i].Address, in)
			continue
		}
		delete(runs, in.UUID)
	}
	for _, in := range st.Instances.All() {
		if slices.Contains(waiting, in.Address.Block()) {
			delete(runs, in.UUID)
		}
	}
	for uuid, host := range runs {
		s.stuckf("I6: %s runs on %s, and nobody wants it", uuid, host)
	}
}

// startForeignGuests starts an unmanaged guest on each host.
func (s *simulation) startForeignGuests() {
	for i := range hostCount {
		name := hostName(i)
		h := s.world.OpenDirect(name)
		id := fmt.Sprintf("00000000-0000-4000-8000-00000000000%d", i)
		pool := hypervisor.Pool{Path: "/srv/foreign"}
		ctx := context.Background()
		_, err := h.EnsurePool(ctx, pool)
		var v hypervisor.Volume
		if err == nil {
			v, err = h.CreateVolume(ctx, pool,
				hypervisor.VolumeSpec{Name: "foreign.qcow2", Format: "qcow2", Bytes: 1 << 30})
		}
		if err == nil {
			err = h.DefineDomain(ctx, hypervisor.Definition{
				UUID: id, Name: "foreign", VirtType: "kvm", Arch: "x86_64", VCPUs: 1, MemoryMiB: 512,
				Disks: []hypervisor.Disk{{Path: v.Path, Format: "qcow2", Role: hypervisor.DiskRoot}},
			})
		}
		if err == nil {
			err = h.StartDomain(ctx, id)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	for _, d := range s.world.Truth().Domains {
		s.ledger.foreign[d.Host] = d
	}
}
