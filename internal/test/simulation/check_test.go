package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// ledger holds the simulation's own observations and the acknowledgements it received. It never relies on the
// controllers' view of the hosts.
type ledger struct {
	violations   int                        // number of the world's violations already checked
	acked        map[uint64]string          // digests of revisions whose apply was acknowledged
	requests     map[string]uint64          // acknowledged requests, by the revision they made
	digests      map[uint64]digest          // digests of the record, by log index
	created      map[string]bool            // instances that were once complete, by UUID
	trashed      map[string]trashedFile     // the last entry with a root disk of an instance, by its UUID
	kept         map[string]trashedFile     // files in the trash at the last check, by host and path
	renewed      map[string]time.Time       // when an expired trash entry was seen to be kept longer, by its ID
	purged       map[string]bool            // IDs of trash entries whose purge was requested
	trashedBy    map[string]string          // the operation that made a trash entry, by the ID of the entry
	deletions    int                        // number of the world's deletions already checked
	guests       map[string]guest           // guests running at the last check, by UUID
	busy         map[string]time.Time       // time of each instance's last operation, by address
	foreign      map[string]sim.DomainTruth // unmanaged guests, by host
	crashes      map[string]time.Time       // time of each host's last crash
	lateArrivals map[string]bool            // "host UUID" of domains that were active where no plan had them
	colocated    map[guestPair]bool         // guests that came to share a host while not in one group
}

type digest struct{ member, sum string }

// guest describes a running guest.
type guest struct {
	host   string
	booted time.Time
	starts int
}

func newLedger() ledger {
	return ledger{
		acked: map[uint64]string{}, requests: map[string]uint64{}, digests: map[uint64]digest{},
		created: map[string]bool{}, trashedBy: map[string]string{}, lateArrivals: map[string]bool{},
		trashed: map[string]trashedFile{}, kept: map[string]trashedFile{}, purged: map[string]bool{},
		guests: map[string]guest{}, busy: map[string]time.Time{}, renewed: map[string]time.Time{},
		foreign: map[string]sim.DomainTruth{}, crashes: map[string]time.Time{},
	}
}

// noteCrash notes that a host lost power, so that the controller isn't blamed for its stopped guests.
func (l *ledger) noteCrash(host string) { l.crashes[host] = time.Now() }

// check verifies the invariants against the true state of the hosts, and compares the members with each other.
func (s *simulation) check() {
	before, sure := s.confirmedRecord()
	truth := s.liveTruth()
	st := s.newestRecord()
	s.followPower()
	s.updateLedger(st)
	s.noteLegacyHosts(st)
	s.noteCoverage(st)
	s.checkWorld(truth)
	s.checkDuplicates(truth)
	s.checkForeign(truth)
	s.checkAcknowledged(st)
	s.checkMembers()
	s.checkDeletions(truth, st)
	s.checkCopies(truth, st)
	if sure {
		s.checkKnown(truth, before, st)
		s.checkDisks(truth, before, st)
		s.checkCapacity(truth, st)
		s.checkHardware(truth, st)
		s.checkSpread(truth, st)
		s.checkQuiet(truth, st)
		s.checkSilence(truth, st)
	}
	s.checkContent(sure)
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

// updateLedger copies facts about operations and trash into the ledger, because the record may drop them later.
func (s *simulation) updateLedger(st state.State) {
	s.mu.Lock()
	for id, op := range st.Operations.All() {
		s.kinds[id] = op.Kind
	}
	s.mu.Unlock()
	for _, op := range st.Operations.All() {
		last := time.Now()
		if op.Phase.Final() { // it may have begun and ended since the last check
			last = op.Ended
		}
		if last.After(s.ledger.busy[string(op.Instance)]) {
			s.ledger.busy[string(op.Instance)] = last
		}
	}
	for _, in := range st.Instances.All() {
		if in.Phase == state.Active && in.Found == nil && !in.IsVolumeBacked() {
			s.ledger.created[in.UUID] = true
		}
	}
	for _, tr := range st.Trash.All() {
		if slices.ContainsFunc(tr.Disks, func(d state.Disk) bool { return strings.Contains(d.Path, tr.UUID+"-root") }) {
			s.ledger.trashed[tr.UUID] = newTrashedFile(tr)
		}
		s.ledger.trashedBy[tr.ID] = tr.Operation
	}
}

// checkWorld reports the violations that the simulated hypervisors detected: a guest on two hosts (I1), a disk deleted
// while in use (I2), a disk with two writers, or a guest booted from an incomplete disk.
func (s *simulation) checkWorld(truth sim.Truth) {
	for _, v := range truth.Violations[s.ledger.violations:] {
		if v.Kind == sim.OldDisk { // A revert causes one too. checkContent tells them apart.
			continue
		}
		if v.Kind == sim.DiskTwice && s.keepsLies {
			continue
		}
		s.failf("%s of %s on %v %s", v.Kind, v.UUID, v.Hosts, v.Path)
	}
	s.ledger.violations = len(truth.Violations)
	for uuid, hosts := range truth.Runs {
		if len(hosts) > 1 {
			s.failf("I1: %s runs on %v", uuid, hosts)
		}
	}
}

// checkDuplicates checks that no instance is active on two hosts outside a migration (I1).
func (s *simulation) checkDuplicates(truth sim.Truth) {
	runs := map[string]sim.DomainTruth{}
	for _, d := range truth.Domains {
		if d.Stamp == nil || d.Power != hypervisor.PowerRunning && d.Power != hypervisor.PowerPaused {
			continue
		}
		if other, twice := runs[d.Stamp.Instance]; twice && other.Host != d.Host && !d.Migrating && !other.Migrating {
			s.failf("I1: %s is %s on %s and %s on %s", d.Name, other.Power, other.Host, d.Power, d.Host)
		}
		runs[d.Stamp.Instance] = d
	}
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

// checkDisks checks that the disks of every idle instance are where the record says (I2). The record is read both
// before and after the hosts. A config drive may be missing, because it can be regenerated.
func (s *simulation) checkDisks(truth sim.Truth, before, after state.State) {
	at := map[string]bool{}
	for _, d := range truth.Disks {
		at[d.Host+":"+d.Path] = true
	}
	for _, in := range after.Instances.All() {
		was, _ := before.Instances.Get(string(in.Address))
		if was != in || in.Phase != state.Active || before.Busy(in.Address) != nil || after.Busy(in.Address) != nil {
			continue
		}
		if in.IsVolumeBacked() && !slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Boots() }) {
			s.failf("I2: %s lacks its boot volume", in.Address)
		}
		for _, d := range in.Disks {
			where := s.locate(in.PoolOf(d), in.Host) + d.Path
			if d.Role != string(hypervisor.DiskConfig) && !at[where] && !strings.Contains(d.Path, overlayPrefix) {
				s.failf("I2: the %s disk of %s is not at %s", d.Role, in.Address, where)
			}
		}
	}
}

// checkCopies checks that every existing or trashed instance has a complete root disk somewhere (I2).
func (s *simulation) checkCopies(truth sim.Truth, st state.State) {
	roots := map[string]int{}
	for _, d := range truth.Disks {
		for uuid := range s.ledger.created {
			if strings.Contains(d.Path, uuid+"-root") && !d.Incomplete {
				roots[uuid]++
			}
		}
	}
	living := map[string]bool{}
	for _, in := range st.Instances.All() {
		living[in.UUID] = true
	}
	for uuid := range s.ledger.created {
		entry, trashed := s.ledger.trashed[uuid]
		switch {
		case roots[uuid] > 0, s.ledger.purged[uuid]:
		case living[uuid] && !trashed:
			s.failf("I2: no root disk of %s is left, which lives", uuid)
		case trashed && time.Now().Before(entry.until) && !s.ledger.purged[entry.id]:
			s.failf("I2: no root disk of %s is left, which is kept until %s", uuid, entry.until.Sub(s.began))
		case !trashed && !living[uuid]:
			s.failf("I2: no root disk of %s is left, and nobody terminated it", uuid)
		}
	}
}

// locate returns what precedes the path of a file in a pool.
func (s *simulation) locate(pool state.Pool, host spec.Address) string {
	if pool.Shared || pool.Path == legacyFolder && s.workload.storage.vmsShared {
		return ":"
	}
	return host.Short() + ":"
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

// checkForeign checks that unmanaged domains are unchanged (I7).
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
		if _, crashed := s.ledger.crashes[d.Host]; d.Power != was.Power && !crashed {
			s.failf("I7: the foreign guest on %s is %s, it was %s", d.Host, d.Power, was.Power)
		}
	}
	if found != len(s.ledger.foreign) {
		s.failf("I7: %d of %d foreign guests are left", found, len(s.ledger.foreign))
	}
}

// quietPeriod is how long after its last operation an instance may still change. All late calls arrive within it.
const quietPeriod = maxLateDelay + 4*time.Minute

// checkQuiet checks that guests without a recent operation keep running on their hosts (I8).
func (s *simulation) checkQuiet(truth sim.Truth, st state.State) {
	now := map[string]guest{}
	for _, d := range truth.Domains {
		if d.Stamp == nil || d.Power != hypervisor.PowerRunning {
			continue
		}
		now[d.UUID] = guest{d.Host, d.BootedAt, d.Starts}
	}
	for _, in := range st.Instances.All() {
		was, ran := s.ledger.guests[in.UUID]
		last, known := s.ledger.busy[string(in.Address)]
		if !ran || !known || time.Since(last) < quietPeriod {
			continue
		}
		s.counts.Quiet++
		if crash, ok := s.ledger.crashes[was.host]; ok && time.Since(crash) < quietPeriod {
			continue
		}
		if is, runs := now[in.UUID]; !runs || is != was {
			s.failf("I8: %s was left alone and ran on %s since %s, now it is %+v",
				in.Address, was.host, was.booted.Format("15:04:05"), is)
		}
	}
	s.ledger.guests = now
}

// checkConverged checks that the fleet has reached the desired state once the faults have ended.
func (s *simulation) checkConverged() {
	_, c := s.pickController()
	if c == nil {
		s.stuckf("nobody leads in the end")
		return
	}
	plan := &planner.Plan{}
	for _, part := range s.workload.parts() {
		own, _, err := c.Plan(context.Background(), part, planner.Options{})
		if err != nil {
			s.stuckf("I6: the last plan: %v", err)
			return
		}
		s.dropErrorsOfRoom(c, own, part)
		plan.Changes, plan.Errors = append(plan.Changes, own.Changes...), append(plan.Errors, own.Errors...)
		plan.Unplaced = append(plan.Unplaced, own.Unplaced...)
	}
	for i := range plan.Changes {
		s.stuckf("I6: still to do: %s %s %s->%s %s", plan.Changes[i].Action, plan.Changes[i].Address,
			plan.Changes[i].From, plan.Changes[i].To, plan.Changes[i].Reason.Message)
	}
	for _, e := range plan.Errors {
		s.stuckf("I6: the last plan: %+v", e)
	}
	st := s.newestRecord()
	for id, op := range st.Operations.All() {
		if !op.Phase.Final() {
			s.stuckf("I6: operation %s %s %s is %s: %s", id, op.Action, op.Instance, op.Phase, op.Error)
		}
	}
	s.checkActive()
	s.checkGuests(st, plan)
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

// checkGuests checks that exactly the desired guests run, each on its recorded host.
func (s *simulation) checkGuests(st state.State, plan *planner.Plan) {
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
