package planner

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// assume returns the record and the observation as they would be if the hosts of o.Drain were draining, and those of
// o.Lose were dead and fenced.
func assume(st state.State, obs *observed.Fleet, o plan.Options) (state.State, *observed.Fleet, []plan.Message) {
	if !o.IsWhatIf() || st.Desired == nil || obs == nil {
		return st, obs, nil
	}
	st, _ = input.Refresh(st, obs) // What a lost host has shown last counts.
	s, seen := *st.Desired.Spec, *obs
	s.Hosts, seen.Hosts = slices.Clone(s.Hosts), maps.Clone(seen.Hosts)
	drained, mistakes := fleet.Select(&s, o.Drain)
	lost, more := fleet.Select(&s, o.Lose)
	for _, i := range drained {
		s.Hosts[i].Mode, s.Hosts[i].ModeAt = spec.ModeDrain, spec.Source{}
	}
	for _, i := range lost {
		s.Hosts[i].Mode, s.Hosts[i].ModeAt = spec.ModeFenced, spec.Source{}
		if seen.Hosts != nil {
			seen.Hosts[s.Hosts[i].Address] = &observed.Host{}
		}
	}
	return withSpec(st, &s, st.Roll), &seen, append(mistakes, more...)
}

// withSpec returns the record as it would be with another applied spec, and another roll.
func withSpec(st state.State, s *spec.Spec, roll *state.Roll) state.State {
	was := st.Desired
	st.Desired, st.Roll = state.NewDesired(s), roll
	st.Desired.Base, st.Desired.Unclear, st.Desired.Proposal = was.Base, was.Unclear, was.Proposal
	st.Desired.Unselected = was.Unselected
	return st
}
