package simulation

import (
	"bytes"
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// archive is the record as somebody saved it.
type archive struct {
	data   []byte
	record state.State
}

// archiveEvery is how long at least is between two archives.
const archiveEvery = 3 * time.Minute

// archive saves the record now and then, in the middle of operations: that is the worst moment to go back to.
func (s *simulation) archive() {
	m := s.leader()
	if m == nil || !m.up() || s.elapsed()-s.archived < archiveEvery || len(m.node.State().Running()) == 0 {
		return
	}
	var b bytes.Buffer
	st := m.node.State()
	if _, err := m.node.Save(context.Background(), &b); err != nil {
		s.broken("the record can't be saved: %v", err)
		return
	}
	s.archived = s.elapsed()
	s.archives = append(s.archives, archive{b.Bytes(), st})
}

// ahead returns the guests that run where a record has them and know more than it: by more than a migration of it could
// have given them, and nothing in it is about them. Nothing but their generation tells that the record is behind.
func (a archive) ahead(truth sim.Truth) map[string]sim.DomainTruth {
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

// worst picks the archive of which most guests are far ahead now.
func (s *simulation) worst(truth sim.Truth) (best archive, ahead map[string]sim.DomainTruth) {
	for _, a := range s.archives {
		if guests := a.ahead(truth); len(guests) > len(ahead) {
			best, ahead = a, guests
		}
	}
	return best, ahead
}

// goBack restores an archive when all is well, as an operator does who has the wrong file: the hosts are ahead of the
// record, and of what was under way in it nobody knows what came. What is ahead is left alone until somebody has the
// record rebuilt from the hosts; a host that is silent then is left alone until it is seen, too. Then everything comes
// to what is wanted.
func (s *simulation) goBack() {
	s.outdate()
	a, ahead := s.worst(s.world.Truth())
	m := s.leader()
	if m == nil || len(ahead) == 0 {
		s.log("no archive is behind any guest that stayed where it was")
		return
	}
	s.counts.Restores++
	s.counts.Ahead += len(ahead)
	s.restore(m, a, len(ahead))
	host := s.fullest(ahead)
	s.wishes.calm()
	s.wishes.modes[host] = spec.ModeDrain // there is something to do with those that are ahead
	s.insist(ahead)

	s.world.SetCondition(hostName(host), sim.Cut)
	s.rebuild()
	s.world.SetCondition(hostName(host), sim.Up)
	for uuid, d := range ahead {
		if d.Host != hostName(host) {
			delete(ahead, uuid)
		}
	}
	s.insist(ahead)

	s.wishes.calm()
	for range recoveries {
		if s.failed() {
			return
		}
		s.letGo()
		s.rebuild()
		s.settle()
		s.checkBehind(nil)
	}
	time.Sleep(10 * time.Second)
	s.checkConverged()
}

// recoveries is how often a record that was restored is rebuilt from the hosts, and what is wanted applied to it.
const recoveries = 4

// outdate edits all guests by hand and has that put right, twice: so each becomes more than one generation older than
// every archive, and stays where it is.
func (s *simulation) outdate() {
	for range 2 {
		for _, d := range s.world.Truth().Domains {
			s.edited(d)
		}
		s.settle()
	}
}

// restore replaces the record, which takes over the epoch that worked last: no claim of a host tells that it is old.
// Whoever did it is noted in the record, as the API does.
func (s *simulation) restore(m *member, a archive, ahead int) {
	s.log("the record of entry %d is restored, %d guests are ahead of it", a.record.Index, ahead)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := m.node.Restore(ctx, bytes.NewReader(a.data)); err != nil {
		s.broken("the archive can't be restored: %v", err)
		return
	}
	s.forget()
	s.awaitLeader()
	if m = s.leader(); m == nil {
		return
	}
	note := &state.Note{Kind: "snapshot", Message: "record restored from a snapshot", By: "operator"}
	if _, err := m.node.Propose(ctx, state.Command{Note: note}); err != nil {
		s.log("that the record was restored can't be noted: %v", err)
	}
}

// fullest is the host that most of some guests are on.
func (s *simulation) fullest(guests map[string]sim.DomainTruth) (host int) {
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

// insist applies what is wanted again and again, while guests are ahead of the record.
func (s *simulation) insist(ahead map[string]sim.DomainTruth) {
	for range 12 {
		if s.failed() {
			return
		}
		time.Sleep(15 * time.Second)
		s.apply(10*time.Second, planner.Options{AllowPartial: true})
		s.checkBehind(ahead)
	}
}

// rebuild has the record rebuilt from what is on the hosts.
func (s *simulation) rebuild() {
	_, c := s.asked()
	if c == nil {
		return
	}
	if err := c.Takeover(context.Background(), s.wishes.spec(), nil, "operator"); err != nil {
		s.log("takeover: %v", err)
	}
}

// letGo takes what the record has and no host out of the spec, until that is applied: it ended after the archive was
// saved, and a later life of its address, which a host has, is taken over only when the record has no other.
func (s *simulation) letGo() {
	there := map[string]bool{}
	for _, d := range s.world.Truth().Domains {
		there[d.UUID] = true
	}
	lost := map[spec.Address]bool{}
	for _, in := range s.newest().Instances.All() {
		if !there[in.UUID] {
			lost[in.Address] = true
		}
	}
	if len(lost) == 0 {
		return
	}
	s.log("%d instances of the record are on no host", len(lost))
	s.wishes.lost = lost
	s.settle()
	s.wishes.lost = nil
}

// checkBehind is what can be held against hosts whose record is behind.
func (s *simulation) checkBehind(ahead map[string]sim.DomainTruth) {
	now := s.world.Truth()
	s.checkWorld(now)
	s.checkTwins(now)
	s.checkForeign(now)
	s.checkLeft(now, ahead)
}

// forget forgets what the members promised: the operator has taken it back.
func (s *simulation) forget() {
	fresh := newLedger()
	fresh.violations, fresh.foreign, fresh.crashes = s.ledger.violations, s.ledger.foreign, s.ledger.crashes
	s.ledger, s.best = fresh, state.State{}
}

// checkLeft: who is ahead of the record is as it was.
func (s *simulation) checkLeft(truth sim.Truth, ahead map[string]sim.DomainTruth) {
	now := map[string]sim.DomainTruth{}
	for _, d := range truth.Domains {
		now[d.Host+d.UUID] = d
	}
	for uuid, was := range ahead {
		is, there := now[was.Host+uuid]
		if !there || is.Power != was.Power || is.Starts != was.Starts || is.Migrating || is.Stamp == nil ||
			is.Stamp.Generation != was.Stamp.Generation {
			s.broken("I1: the record is behind, and %s on %s was worked on: %s, generation %d",
				was.Name, was.Host, is.Power, was.Stamp.Generation)
		}
	}
}
