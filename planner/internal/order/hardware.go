package order

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// assignHardware gives the new creates, migrations and resizes their CPUs, huge pages and devices. No two overlap in
// the future fleet. One that overlaps with a departure makes its host tight.
func (s *simulation) assignHardware() {
	future := s.picker.Future()
	if !slices.ContainsFunc(future.Hosts, func(h *placement.Host) bool { return h.Offer() != nil }) {
		return
	}
	leaving := map[int][]spec.Address{}
	jobs := slices.SortedStableFunc(slices.Values(s.draft.Jobs), func(a, b *draft.Job) int {
		return urgency(a) - urgency(b)
	})
	for _, j := range jobs {
		if j.From >= 0 {
			leaving[j.From] = append(leaving[j.From], j.Op.Instance)
		}
	}
	for _, j := range jobs {
		if j.Approved || j.Op.Reverts || !bringsInstance(j) && j.Op.Action != state.Resize {
			continue
		}
		at := j.To
		if j.Op.Action == state.Resize {
			at = s.hosts.Ordinal(j.Change.From)
		}
		grant, ok := future.Assign(at, j.Op.Instance, leaving[at])
		if !ok {
			s.unassigned = append(s.unassigned, j)
			continue
		}
		if s.grant(j, grant); j.Op.Assignment != nil {
			j.Change.Details = append(j.Change.Details, j.Op.Assignment.String())
		}
		s.warnUnconfined(j, future.Hosts[at])
	}
}

func (s *simulation) grant(j *draft.Job, g placement.Grant) {
	switch op := &j.Op; op.Action {
	case state.Create:
		op.Assignment, op.Build.Assignment = g.Own, g.Own
	case state.Resize:
		op.Assignment = g.Other
	default:
		op.Assignment = g.Own
		if in, ok := s.given.State.Instances.Get(string(op.Instance)); ok && in.Kept != nil {
			op.KeptAssignment = g.Other
		}
	}
}

// assignHop gives the first leg of a hop hardware that is free at this point of the simulation.
func (s *simulation) assignHop(j *draft.Job) {
	if j.Occupant.Demand != nil {
		s.current.Put(j.To, j.Occupant)
		grant, _ := s.current.Assign(j.To, j.Op.Instance, nil) // The filters have just found it.
		s.current.Remove(j.To, j.Occupant)
		s.grant(j, grant)
	}
}

// warnUnconfined warns of an adopted guest that comes to a host with dedicated CPUs. Its definition is its owner's.
func (s *simulation) warnUnconfined(j *draft.Job, to *placement.Host) {
	if j.Op.Action != state.Migrate || to.Offer() == nil || len(to.Offer().Dedicated) == 0 {
		return
	}
	if in, ok := s.given.State.Instances.Get(string(j.Op.Instance)); ok && in.Found != nil {
		s.draft.Warn(plan.Message{Code: plan.CodeHardware, Address: in.Address, Source: s.sourceOf(j),
			Summary: fmt.Sprintf("%s is adopted, and may run on the dedicated CPUs of %s", in.Address, to.Name),
			Detail: []string{fmt.Sprintf("It keeps its own pins. Keep it off the CPUs %s with `virsh vcpupin`.",
				to.Offer().Dedicated)}})
	}
}
