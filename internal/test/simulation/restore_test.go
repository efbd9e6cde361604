package simulation

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// archive is a saved copy of the record.
type archive struct {
	data   []byte
	record state.State
}

// archiveEvery is the minimum interval between archives.
const archiveEvery = 3 * time.Minute

// saveArchive periodically saves the record while operations are running, which is the hardest state to restore.
func (s *simulation) saveArchive() {
	m := s.leader()
	if m == nil || !m.up() || s.elapsed()-s.archived < archiveEvery || len(m.node.State().Running()) == 0 {
		return
	}
	var b bytes.Buffer
	st := m.node.State()
	if _, err := m.node.Save(context.Background(), &b); err != nil {
		s.stuckf("the record can't be saved: %v", err)
		return
	}
	s.archived = s.elapsed()
	s.archives = append(s.archives, archive{b.Bytes(), st})
}

// guestsAhead returns the guests for which only the generation shows that the archive is outdated. They run on their
// recorded hosts, have no operation in the archive, and are further ahead than one migration could explain.
func (a archive) guestsAhead(truth sim.Truth) map[string]sim.DomainTruth {
	recorded := map[string]*state.Instance{}
	for _, in := range a.record.Instances.All() {
		if in.Phase == state.Active && a.record.Busy(in.Address) == nil {
			recorded[in.UUID] = in
		}
	}
	ahead := map[string]sim.DomainTruth{}
	for _, d := range truth.Domains {
		in := recorded[d.UUID]
		if d.Stamp == nil || d.Power != hypervisor.PowerRunning || in == nil || in.Host.Short() != d.Host {
			continue
		}
		if d.Stamp.Generation > in.Generation+1 {
			ahead[d.UUID] = d
		}
	}
	return ahead
}

// mostOutdatedArchive returns the archive that the most guests are ahead of.
func (s *simulation) mostOutdatedArchive(truth sim.Truth) (best archive, ahead map[string]sim.DomainTruth) {
	for _, a := range s.archives {
		if guests := a.guestsAhead(truth); len(guests) > len(ahead) {
			best, ahead = a, guests
		}
	}
	return best, ahead
}

// checkOldRestore restores an outdated archive into a healthy cluster, like an operator who picks the wrong file. The
// hosts are then ahead of the record, and the outcome of its running operations is unknown. Guests that are ahead must
// be left alone until a takeover rebuilds the record, and a host that is unreachable during the takeover until it has
// been observed. After that the fleet must converge.
func (s *simulation) checkOldRestore() {
	s.outdateArchives()
	a, ahead := s.mostOutdatedArchive(s.world.Truth())
	m := s.leader()
	if m == nil || len(ahead) == 0 {
		s.log("no archive is behind any guest that stayed where it was")
		return
	}
	s.counts.Restores++
	s.counts.Ahead += len(ahead)
	s.restore(m, a, len(ahead))
	host := s.fullestHost(ahead)
	s.workload.activateAll()
	s.workload.modes[host] = spec.ModeDrain // gives the planner a reason to move the guests that are ahead
	s.applyWhileBehind(ahead)

	s.world.SetCondition(hostName(host), sim.Cut)
	s.rebuildRecord()
	s.world.SetCondition(hostName(host), sim.Up)
	for uuid, d := range ahead {
		if d.Host != hostName(host) {
			delete(ahead, uuid)
		}
	}
	s.applyWhileBehind(ahead)

	s.workload.activateAll()
	for round := range recoveryRounds {
		if s.failed() {
			return
		}
		if round >= recoveryRounds/2 {
			s.resolveWhere(isFrozen)
		}
		s.endRoll()
		s.resumeClientStacks()
		s.deleteServers()
		s.removeLostInstances()
		s.rebuildRecord()
		s.removeLostVolumes()
		s.applyAndWait()
		s.followReturnAdvice()
		s.checkBehind(nil)
	}
	time.Sleep(10 * time.Second)
	s.checkConverged()
	s.checkReplicasCatchUp()
	s.checkBehind(nil)
	s.judgeRemedies()
}

// resumeClientStacks ends the hold of the stacks that the API owns. An apply ends that of the others.
func (s *simulation) resumeClientStacks() {
	m := s.leader()
	if m == nil {
		return
	}
	st := m.node.State()
	owned := slices.DeleteFunc(st.Tenants(), func(tenant string) bool { return !st.OwnedByAPI(tenant) })
	resume := &state.ResumeStacks{Tenants: owned, By: "operator"}
	if _, err := m.node.Propose(context.Background(), state.Command{ResumeStacks: resume}); err != nil {
		s.log("the stacks of clients can't be resumed: %v", err)
	}
}

// recoveryRounds is how many rounds of takeover and apply follow a restore.
const recoveryRounds = 4

// outdateArchives edits all domains by hand and has them repaired, twice. Each ends up more than one generation ahead
// of every archive without changing hosts.
func (s *simulation) outdateArchives() {
	for range 2 {
		for _, d := range s.world.Truth().Domains {
			s.editDomain(d)
		}
		s.applyAndWait()
	}
}

// restore replaces the record with an archive. The restored record inherits the last active epoch, so no host's claim
// reveals that it is old. The restore is noted in the record, as the API would do.
func (s *simulation) restore(m *member, a archive, ahead int) {
	s.log("the record of entry %d is restored, %d guests are ahead of it", a.record.Index, ahead)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := m.node.Restore(ctx, bytes.NewReader(a.data)); err != nil {
		s.stuckf("the archive can't be restored: %v", err)
		return
	}
	s.resetLedger()
	s.awaitLeader()
	if m = s.leader(); m == nil {
		return
	}
	note := &state.Note{Kind: "snapshot", Message: "record restored from a snapshot", By: "operator"}
	if _, err := m.node.Propose(ctx, state.Command{Note: note}); err != nil {
		s.log("that the record was restored can't be noted: %v", err)
	}
}

// fullestHost returns the index of the host that has the most of the given guests.
func (s *simulation) fullestHost(guests map[string]sim.DomainTruth) (host int) {
	on := map[string]int{}
	for _, d := range guests {
		on[d.Host]++
	}
	for i := range hostCount {
		if on[hostName(i)] > on[hostName(host)] {
			host = i
		}
	}
	return host
}

// applyWhileBehind applies the workload repeatedly and checks that guests ahead of the record are left alone.
func (s *simulation) applyWhileBehind(ahead map[string]sim.DomainTruth) {
	for range 12 {
		if s.failed() {
			return
		}
		time.Sleep(15 * time.Second)
		s.apply(10*time.Second, plan.Options{AllowPartial: true})
		s.checkBehind(ahead)
	}
}

// rebuildRecord rebuilds the record from the hosts with a takeover.
func (s *simulation) rebuildRecord() {
	_, c := s.pickController()
	if c == nil {
		return
	}
	if err := c.Takeover(context.Background(), s.workload.parts()[0], nil, "operator"); err != nil {
		s.log("takeover: %v", err)
	}
	if mutant.BlankAtTakeover {
		s.blankDisks()
	}
}

// blankDisks overwrites the fleet's disks in directories with zeros, as the leader.
func (s *simulation) blankDisks() {
	for _, d := range s.world.Truth().Disks {
		if d.Layer != (sim.Data{}) && strings.HasPrefix(d.Name, "np-") && isFile(d.Path) {
			pool, zeros := hypervisor.Pool{Path: path.Dir(d.Path), Shared: d.Host == ""}, make([]byte, 4096)
			h := s.openAsLeader(cmp.Or(d.Host, hostName(0)))
			_ = h.UploadVolume(context.Background(), pool, d.Name, bytes.NewReader(zeros), int64(len(zeros)), nil)
		}
	}
}

// removeLostInstances applies the spec once without the instances that are recorded but on no host. They were
// terminated after the archive was saved, and a later incarnation of the same address is taken over only when the
// record has no other.
func (s *simulation) removeLostInstances() {
	there := map[string]bool{}
	for _, d := range s.world.Truth().Domains {
		there[d.UUID] = true
	}
	lost := map[spec.Address]bool{}
	for _, in := range s.newestRecord().Instances.All() {
		if !there[in.UUID] {
			lost[in.Address] = true
		}
	}
	s.applyWithout(lost)
}

// removeLostVolumes applies the spec once without the volumes whose files are gone, as a takeover's note asks.
func (s *simulation) removeLostVolumes() {
	lost := map[spec.Address]bool{}
	for _, v := range s.newestRecord().Volumes.All() {
		if _, err := s.world.ReadFile(v.Host.Short(), v.Path); err != nil {
			lost[v.Address] = true
		}
	}
	s.applyWithout(lost)
}

func (s *simulation) applyWithout(lost map[spec.Address]bool) {
	if len(lost) == 0 {
		return
	}
	s.log("what the record has is on no host: %v", lost)
	s.workload.lost, s.givenUp = lost, slices.AppendSeq(s.givenUp, maps.Keys(lost))
	s.applyAndWait()
	s.workload.lost = nil
}

// moveElements replaces the moved blocks by one for each element whose new address is free. An old record may have an
// instance that was terminated since, and whose successor was made under the block's new name.
func (s *simulation) moveElements() {
	if s.counts.Restores == 0 {
		return
	}
	st, wanted := s.newestRecord(), s.workload.spec().Instances
	var elements []spec.Moved
	for _, in := range st.Instances.All() {
		to := in.Address
		for _, m := range s.workload.moved {
			if m.From.Covers(to) {
				to = m.To + to[len(m.From):]
			}
		}
		_, taken := st.Instances.Get(string(to))
		if !taken && slices.ContainsFunc(wanted, func(w spec.Instance) bool { return w.Address == to }) &&
			!slices.ContainsFunc(elements, func(m spec.Moved) bool { return m.To == to }) {
			elements = append(elements, spec.Moved{From: in.Address, To: to})
		}
	}
	s.log("the operator moves single elements: %v", elements)
	s.workload.moved = elements
}

// checkBehind runs the checks that remain valid while the record is behind the hosts. The judge goes on too.
func (s *simulation) checkBehind(ahead map[string]sim.DomainTruth) {
	now := s.world.Truth()
	s.checkWorld(now)
	s.checkForeign(now)
	s.checkUntouched(now, ahead)
	s.world.LetGuestsWrite()
}

// resetLedger forgets the members' acknowledgements, which a restore voids.
func (s *simulation) resetLedger() {
	fresh := newLedger()
	fresh.violations, fresh.foreign = s.ledger.violations, s.ledger.foreign
	s.ledger, s.newestSeen = fresh, state.State{}
}

// checkUntouched checks that guests ahead of the record are unchanged.
func (s *simulation) checkUntouched(truth sim.Truth, ahead map[string]sim.DomainTruth) {
	now := map[string]sim.DomainTruth{}
	for _, d := range truth.Domains {
		now[d.Host+d.UUID] = d
	}
	for uuid, was := range ahead {
		is, there := now[was.Host+uuid]
		if !there || is.Power != was.Power || is.Starts != was.Starts || is.Migrating || is.Stamp == nil ||
			is.Stamp.Generation != was.Stamp.Generation {
			s.failf("I1: the record is behind, and %s on %s was worked on: %s, generation %d",
				was.Name, was.Host, is.Power, was.Stamp.Generation)
		}
	}
}
