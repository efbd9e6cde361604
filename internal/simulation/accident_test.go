package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// fuse is laid to a call: the host that is the next to carry it out falls silent right after that, for a while.
// Nothing is as hard to tell from a host that never did it.
type fuse struct {
	method    string
	condition sim.Condition
	silence   time.Duration
}

// layFuse lays one. Most silences are longer than anybody waits for an answer.
func (s *simulation) layFuse() {
	methods := []string{
		"StartDomain", "StartDomain", "StartDomain", "DefineDomain", "UndefineDomain", "DestroyDomain", "Migrate",
	}
	f := &fuse{
		method:    methods[s.random.IntN(len(methods))],
		condition: []sim.Condition{sim.Cut, sim.Hung}[s.random.IntN(2)],
		silence:   s.some(30*time.Second, latest),
	}
	s.log("whoever does the next %s will be %s for %s", f.method, f.condition, f.silence)
	s.mu.Lock()
	s.fuses = append(s.fuses, f)
	s.mu.Unlock()
	s.later(4*time.Minute, func() { s.cutFuse(f) })
}

func (s *simulation) cutFuse(f *fuse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fuses = slices.DeleteFunc(s.fuses, func(other *fuse) bool { return other == f })
}

// fallsSilent reports whether a host falls silent after what it did, and makes it so.
func (s *simulation) fallsSilent(host, method string) bool {
	f := s.burn(host, method)
	if f != nil {
		s.log("%s did %s and is %s", host, method, f.condition)
	}
	return f != nil
}

// burn takes the fuse that is laid to a method, if there is one, and silences the host. Both happen at once, so that a
// host that is healed stays so.
func (s *simulation) burn(host, method string) *fuse {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.fuses, func(f *fuse) bool { return f.method == method })
	if i < 0 {
		return nil
	}
	f := s.fuses[i]
	s.fuses = slices.Delete(s.fuses, i, i+1)
	s.silenced++
	s.afflict(host, f.condition, f.silence)
	return f
}

// meddle changes the definition of one of our guests by hand.
func (s *simulation) meddle() {
	domains := s.world.Truth().Domains
	for _, i := range s.random.Perm(len(domains)) {
		if s.edited(domains[i]) {
			return
		}
	}
}

// edited changes the definition of a guest by hand, as with virsh edit, if it is one of ours: its next start has less
// memory. It is to be put right, without the guest noticing.
func (s *simulation) edited(d sim.DomainTruth) bool {
	if d.Stamp == nil || d.Migrating || d.Power == hypervisor.PowerIncoming || d.Definition.MemoryMiB <= meddledMiB {
		return false
	}
	d.Definition.MemoryMiB -= meddledMiB
	if err := s.world.OpenDirect(d.Host).DefineDomain(context.Background(), d.Definition); err != nil {
		s.log("%s on %s can't be edited: %v", d.Name, d.Host, err)
		return false
	}
	s.counts.Faults++
	s.log("somebody edited %s on %s", d.Name, d.Host)
	return true
}

// meddledMiB is how much memory is edited away.
const meddledMiB = 64

// noticed is how long it may take until what happened to a guest is mended, though nobody applies and no event told of
// it: a look comes each minute.
const noticed = 4 * time.Minute

// neglect leaves the fleet to its keeper, when all is well: on each host somebody cuts a guest's power, and the event
// is lost. A guest that had to be started many times lately is started later, and that is to be said.
func (s *simulation) neglect() {
	_, c := s.asked()
	if c == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- c.RunDriftController(ctx, driftcontrol.Options{
			Policy: func() planner.Policy { return planner.Policy{Auto: planner.AutoAll} },
		})
	}()
	time.Sleep(2 * time.Minute) // it has looked at everything
	victims := s.cutPower()
	s.counts.Neglected += len(victims)
	time.Sleep(noticed)
	standing, _ := c.DriftStatus()
	patient := func(d sim.DomainTruth) bool {
		return slices.ContainsFunc(standing.Reports, func(r drift.Report) bool {
			return r.Kind == drift.Stopped && string(r.Address) == d.Stamp.Address && r.Tries.Waits(time.Now())
		})
	}
	for _, cut := range victims {
		for _, d := range s.world.Truth().Domains {
			if d.UUID == cut.UUID && d.Host == cut.Host && d.Power != hypervisor.PowerRunning && !patient(cut) {
				s.broken("I6: somebody cut the power of %s on %s, and nobody noticed in %s", d.Name, d.Host, noticed)
			}
		}
	}
	cancel()
	<-ended
	s.check()
}

// cutPower cuts the power of one guest on each host, without a word.
func (s *simulation) cutPower() (cut []sim.DomainTruth) {
	defer s.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery})()
	done := map[string]bool{}
	for _, d := range s.world.Truth().Domains {
		if d.Stamp == nil || d.Power != hypervisor.PowerRunning || done[d.Host] {
			continue
		}
		if err := s.world.OpenDirect(d.Host).DestroyDomain(context.Background(), d.UUID); err != nil {
			s.broken("the power of %s can't be cut: %v", d.Name, err)
		}
		done[d.Host] = true
		s.ledger.crashed(d.Host) // whatever stops there for a while, nobody but that hand is to blame
		s.log("somebody cuts the power of %s on %s", d.Name, d.Host)
		cut = append(cut, d)
	}
	return cut
}
