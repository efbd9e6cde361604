package simulation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// remedy is what the operator has done for a guest that the faults have left frozen.
type remedy struct{ uuid, name, why, code string }

// noteRemedy notes the first remedy that the operator tries for a guest.
func (s *simulation) noteRemedy(r remedy) {
	s.log("the operator tries %s for %s: %s; it is %v", r.code, r.name, r.why, s.describeDomains(r.uuid))
	if !slices.ContainsFunc(s.remedies, func(tried remedy) bool { return tried.uuid == r.uuid }) {
		s.remedies = append(s.remedies, r)
	}
}

func remedyFor[Code ~string](in *state.Instance, code Code) remedy {
	return remedy{uuid: in.UUID, name: string(in.Address), why: in.Why, code: string(code)}
}

// judgeRemedies reports the freezes as remedied if the fleet has converged and no invariant is broken. Otherwise the
// checks have reported what is wrong.
func (s *simulation) judgeRemedies() {
	if s.failed() {
		return
	}
	for _, r := range s.remedies {
		s.notef(remedied, "%s needed %s: %s", r.name, r.code, r.why)
	}
	s.remedies = nil
}

// namedRemedy returns the remedy that the operation names which has frozen an instance, or "".
func (s *simulation) namedRemedy(in *state.Instance) operation.Remedy {
	op := s.newestRecord().Busy(in.Address)
	if in.Phase != state.Frozen || op == nil {
		return ""
	}
	if _, c := s.pickController(); c != nil {
		return operation.RemedyOf(c.ParkedCause(op.ID))
	}
	return ""
}

// namesTakeover reports whether the operation of a frozen instance, or else a plan, asks for a takeover.
func (s *simulation) namesTakeover(in *state.Instance) bool {
	if s.namedRemedy(in) == operation.KeepNewest {
		return true
	}
	_, c := s.pickController()
	if c == nil {
		return false
	}
	plan, _, err := c.Plan(context.Background(), nil, planner.Options{Tenant: in.Address.Tenant()})
	return err == nil && slices.ContainsFunc(plan.Warnings, func(m planner.Message) bool {
		return m.Address == in.Address && m.Remedy.Kind == planner.RemedyTakeover
	})
}

// takeOverFrozen runs a takeover if novaplan asks for one, as an operator would once all hosts are reachable.
func (s *simulation) takeOverFrozen() {
	_, c := s.pickController()
	if c == nil {
		return
	}
	st, needed := s.newestRecord(), false
	for _, in := range st.Instances.All() {
		if in.Phase == state.Frozen && s.namesTakeover(in) {
			s.noteRemedy(remedyFor(in, planner.RemedyTakeover))
			needed = true
		}
	}
	for _, d := range s.world.Truth().Domains {
		if _, recorded := st.Instances.Get(string(spec.NewAddress("instance", d.Name))); !recorded && s.isRestamped(d) {
			s.noteRemedy(remedy{d.UUID, d.Name, "it was given back, and has a stamp again", string(planner.RemedyTakeover)})
			needed = true
		}
	}
	if !needed {
		return
	}
	if err := c.Takeover(context.Background(), nil, nil, byOperator); err != nil {
		s.log("takeover: %v", err)
	}
}
