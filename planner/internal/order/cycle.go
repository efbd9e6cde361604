package order

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// breakCycle sends one of the blocked migrations over a third host, which makes room for the others. It reports whether
// it found one.
func (s *simulation) breakCycle(blocked []*draft.Job) bool {
	for _, j := range blocked {
		if j.Op.Action != state.Migrate || j.Op.Kind.FromDead() || j.Approved || j.Op.Unit != "" ||
			j.Op.Reason.Code == plan.ReasonHop || j.Op.KeepsSource || j.Op.Reverts || j.Op.OntoReplica || !s.isReady(j) {
			continue
		}
		via := s.chooseHopHost(j)
		if via < 0 {
			continue
		}
		s.splitMigration(j, via)
		return true
	}
	return false
}

// chooseHopHost returns the third host for a migration, or -1. The instance's pin and zone apply only to its final
// host.
func (s *simulation) chooseHopHost(j *draft.Job) int {
	in, ok := s.given.State.Instances.Get(string(j.Op.Instance))
	want := s.given.Index.Instances[j.Op.Instance]
	if !ok || want == nil {
		return -1
	}
	q := s.picker.MoveRequest(&fleet.Instance{Have: in, Want: want})
	q.Host, q.Zone, q.Demand = "", "", j.Occupant.Demand
	if j.Op.Kind == state.Live {
		s.picker.AskForLiveMove(q, in, j.Op.From)
	}
	q.Tried = append(q.Tried, j.Op.From, j.Op.To)
	s.current.Remove(j.From, j.Occupant)
	p := s.given.Scheduler.Best(s.current, q)
	s.current.Put(j.From, j.Occupant)
	return s.ordinalOf(p)
}

func (s *simulation) ordinalOf(p *placement.Placement) int {
	if p.Host == "" {
		return -1
	}
	return s.hosts.Ordinal(p.Host)
}

// markTight treats the host of a hop as tight. Placement did not count the guest there, so it may have to wait for
// departures, and others for its own.
func (s *simulation) markTight(at int) {
	if s.tight[at] != nil {
		return
	}
	t := &tightHost{}
	for _, d := range s.departed {
		if d.From == at {
			t.left = append(t.left, d)
		}
	}
	s.tight[at] = t
}

// splitMigration replaces a migration by two: one to the host via, and one from there to its destination.
func (s *simulation) splitMigration(j *draft.Job, via int) {
	first := &draft.Job{
		Op: state.Operation{
			Action: state.Migrate, Instance: j.Op.Instance, From: j.Op.From, To: s.hosts.All[via].Address(),
			Kind: j.Op.Kind, Size: j.Op.Size,
			Phase: state.Pending, Reason: state.Reason{
				Code: plan.ReasonHop, Message: fmt.Sprintf("makes room on %s, on the way to %s",
					s.hosts.All[j.From].Name(), s.hosts.All[j.To].Name()),
			},
		},
		From: j.From, To: via, Occupant: j.Occupant, After: j.After, Change: j.Change,
	}
	link([]*draft.Job{first}, s.shrinks[via])
	s.assignHop(first)
	s.markTight(via)
	if claim := s.draft.Claims[s.hosts.All[via]]; claim != nil {
		first.After = append(first.After, claim)
	}
	j.Op.From, j.From, j.After = first.Op.To, via, []*draft.Job{first}
	j.Op.Reason.Code = plan.ReasonHop
	s.draft.Jobs = append(s.draft.Jobs, first)
	s.secondLeg[first] = j
	s.tryJob(first)
	if j.Change != nil {
		j.Change.Details = append(j.Change.Details, "over "+s.hosts.All[via].Name()+", which makes room for a swap")
	}
}
