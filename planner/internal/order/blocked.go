package order

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// dropBlocked drops the blocked jobs and their dependents, and reports each instance once. Jobs that lack only room
// have no legal order; the others depend on such a job.
func (s *simulation) dropBlocked(blocked []*draft.Job) {
	dropped := s.withDependents(blocked)
	reported := map[spec.Address]bool{}
	for _, j := range blocked {
		if !j.Approved && bringsInstance(j) && s.isReady(j) {
			s.reportUnplaced(j, reported, "no operation can go first", plan.Message{
				Summary: fmt.Sprintf("%s can't go to %s: every order of steps would overcommit a host",
					j.Op.Instance, s.hosts.All[j.To].Name()),
				Detail: []string{"A swap of full hosts needs room on a third one. Add a host, or free some room."}})
		}
	}
	for _, j := range dropped {
		if j.Approved {
			continue
		}
		j.Dropped = true
		if bringsInstance(j) && s.secondLeg[j] == nil { // A hop is reported by its second leg.
			s.reportUnplaced(j, reported, "it depends on an operation that has no legal order of steps", plan.Message{
				Summary: fmt.Sprintf("%s doesn't go to %s yet: it goes with, or comes after, "+
					"an operation that has no legal order of steps",
					j.Op.Instance, s.hosts.All[j.To].Name()),
				Detail: []string{"It is planned again once that is done."}})
		}
	}
	for _, j := range dropped {
		if !j.Approved && j.Op.Instance != "" && !reported[j.Op.Instance] {
			reported[j.Op.Instance] = true
			s.draft.Fail(plan.Message{
				Code: plan.CodeNoOrder, Address: j.Op.Instance, Source: s.sourceOf(j),
				Blocks: j.Op.Kind == state.Undelete,
				Summary: fmt.Sprintf("%s: no %s yet, for it comes after an operation that has no legal order of steps",
					j.Op.Instance, j.Op.Action),
				Detail: []string{"It is planned again once that is done."},
			})
		}
	}
}

// bringsInstance reports whether a job brings an instance to a host.
func bringsInstance(j *draft.Job) bool {
	return j.Op.Action == state.Migrate || j.Op.Action == state.Create
}

// reportUnplaced reports an instance that cannot reach the host on which it would fit in the end. clause goes into the
// list of unplaced instances, and m is the error.
func (s *simulation) reportUnplaced(j *draft.Job, reported map[spec.Address]bool, clause string, m plan.Message) {
	if j.Change == nil || reported[j.Op.Instance] {
		return
	}
	reported[j.Op.Instance] = true
	m.Code, m.Address, m.Source = plan.CodeNoOrder, j.Op.Instance, s.sourceOf(j)
	m.Blocks = j.Op.Kind == state.Undelete // Otherwise the next apply would create an empty instance.
	s.draft.AddUnplaced(plan.Unplaced{Address: j.Op.Instance, Source: m.Source,
		Reason: state.Reason{
			Code: plan.CodeNoOrder, Message: "would fit on " + s.hosts.All[j.To].Name() + " in the end, but " + clause,
		}})
	s.draft.Fail(m)
}

func (s *simulation) sourceOf(j *draft.Job) spec.Source {
	if in := s.given.Index.Instances[j.Op.Instance]; in != nil {
		return in.Source
	}
	return spec.Source{}
}

// withDependents returns the blocked jobs plus those that cannot run without them, even if the simulation found room:
// the rest of a group move, the first leg of an unfinished hop, and every job that waits for one of these.
func (s *simulation) withDependents(blocked []*draft.Job) []*draft.Job {
	all := slices.Clone(blocked)
	dropped, groups := map[*draft.Job]bool{}, map[spec.Address]bool{}
	for next := 0; ; {
		for ; next < len(all); next++ {
			j := all[next]
			dropped[j] = true
			if !j.Approved && j.Op.Unit != "" {
				groups[j.Op.Unit] = true
			}
		}
		for _, j := range s.draft.Jobs {
			goes := groups[j.Op.Unit] || dropped[s.secondLeg[j]] ||
				slices.ContainsFunc(j.After, func(before *draft.Job) bool { return dropped[before] })
			if goes && !dropped[j] && !j.Approved {
				all = append(all, j)
			}
		}
		if next == len(all) {
			return all
		}
	}
}
