package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// ambush is a fault that waits for a step. The next operation that copies or replaces disks stalls after that step,
// and its leader is killed. Meanwhile its guest goes on working, or is started by hand, or its host reboots.
type ambush struct {
	step   string
	member *member         // whose operation has stalled; nil until then
	op     state.Operation // that operation
}

// ambushSteps are the steps after which two files may hold a disk.
var ambushSteps = []string{"copy", "copy", "define", "define", "start", "start", "cut", "decided", "switch", "migrate"}

// maxStall is how long an operation stalls at most.
const maxStall = 2 * time.Minute

// layAmbush replaces an ambush that nothing has run into.
func (s *simulation) layAmbush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ambush == nil || s.ambush.member == nil {
		s.ambush = &ambush{step: pick(s, ambushSteps)}
	}
}

// stallIfAmbushed is called around each step of an operation. ctx ends when the member stops leading.
func (s *simulation) stallIfAmbushed(
	ctx context.Context, m *member, op state.Operation, step string, when operation.TracePoint,
) {
	if when != operation.After || !op.Action.ExchangesDisks() && op.Kind != state.Revertible &&
		!slices.Contains([]state.Action{state.Migrate, state.MoveDisks, state.Shelve}, op.Action) {
		return
	}
	s.mu.Lock()
	a := s.ambush
	caught := a != nil && a.member == nil && a.step == step
	if caught {
		a.member, a.op = m, op
	}
	s.mu.Unlock()
	if caught {
		s.log("%s stalls in operation %s (%s %s) after step %s", m.id, op.ID, op.Kind, op.Action, step)
		select {
		case <-ctx.Done():
		case <-time.After(maxStall):
		}
	}
}

// springAmbush acts on an operation that has stalled, if there is one.
func (s *simulation) springAmbush() {
	s.mu.Lock()
	a := s.ambush
	if a == nil || a.member == nil {
		s.mu.Unlock()
		return
	}
	s.ambush = nil
	s.mu.Unlock()
	s.counts.Ambushes++
	s.world.LetGuestsWrite()
	d, ok := s.pickDomain(func(in *state.Instance, d sim.DomainTruth) bool {
		return in.Address == a.op.Instance && (d.Power.Active() || s.mayStartByHand(in, d))
	})
	if ok && !d.Power.Active() {
		s.startDomainByHand(d)
	}
	if ok && s.random.IntN(3) == 0 {
		s.log("%s reboots, and can't start guests at first", d.Host)
		s.inject(sim.Fault{Kind: sim.Fail, Host: d.Host, Method: "StartDomain", Times: 1})
		s.mu.Lock()
		s.startOutageLocked(d.Host, sim.Down, time.Second)
		s.mu.Unlock()
	}
	s.midway = true
	s.killMember(a.member)
}
