package drift

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ShouldBeOn reports whether the applied spec and the record agree that a guest has power.
func ShouldBeOn(st state.State, in *state.Instance) bool {
	if st.Desired == nil || st.Desired.Index.Instances[in.Address] == nil || in.Stopped {
		return false
	}
	want := in.WantedPower(st.Desired.Index.Instances[in.Address])
	return want == "" || want == spec.Running || want == spec.Paused || want == spec.Rescued
}

// EarlyStarts returns the guests that a plan would start before a dependency that is expected back, each with that
// dependency. A plan can order only its own operations, and has none for a guest whose host doesn't answer.
func EarlyStarts(st state.State, seen *observed.Fleet, p *plan.Plan) map[spec.Address]*state.Instance {
	s := &startOrder{st: st, starts: map[spec.Address]bool{}, missing: map[*spec.Dependency]*state.Instance{}}
	hasDependencies := false
	for i := range p.Operations {
		op := &p.Operations[i]
		if want := st.Desired.Index.Instances[op.Instance]; want != nil &&
			(op.Action == state.StartUp || op.Action == state.RecreateDomain) {
			s.starts[op.Instance], hasDependencies = true, hasDependencies || len(want.DependsOn) > 0
		}
	}
	if !hasDependencies {
		return nil
	}
	s.findAwaited(seen)
	s.dependency = spec.ByDependent(st.Desired.Spec.Dependencies())
	early := map[spec.Address]*state.Instance{}
	for i := range p.Operations {
		if a := p.Operations[i].Instance; s.starts[a] && s.findMissing(a) != nil {
			early[a] = s.findMissing(a)
		}
	}
	return early
}

// EarlyCreates returns the guests that a plan would create although a dependency doesn't exist and isn't created, each
// with that dependency, and those that depend on them. A plan has no operation for one whose create has just failed.
func EarlyCreates(st state.State, p *plan.Plan) map[spec.Address]spec.Address {
	created, hasDependencies := map[spec.Address]bool{}, false
	for i := range p.Operations {
		if op := &p.Operations[i]; op.Action == state.Create && st.Desired.Index.Instances[op.Instance] != nil {
			created[op.Instance] = true
			hasDependencies = hasDependencies || len(st.Desired.Index.Instances[op.Instance].DependsOn) > 0
		}
	}
	if !hasDependencies {
		return nil
	}
	naming := map[spec.Address][]*spec.Dependency{}
	for _, d := range st.Desired.Spec.Dependencies() {
		for _, name := range d.On {
			naming[name] = append(naming[name], d)
		}
	}
	var absent []spec.Address
	for i := range st.Desired.Spec.Instances {
		if a := st.Desired.Spec.Instances[i].Address; !created[a] && !st.Exists(a) {
			absent = append(absent, a)
		}
	}
	early, isHeld := map[spec.Address]spec.Address{}, map[*spec.Dependency]bool{}
	for next := 0; next < len(absent); next++ {
		for _, name := range []spec.Address{absent[next], absent[next].Block()} {
			for _, d := range naming[name] {
				for i := 0; !isHeld[d] && i < len(d.By); i++ {
					if a := d.By[i].Address; created[a] {
						early[a], absent = absent[next], append(absent, a)
					}
				}
				isHeld[d] = true
			}
			delete(naming, name)
		}
	}
	return early
}

type startOrder struct {
	st      state.State
	starts  map[spec.Address]bool
	awaited map[spec.Address][]*state.Instance // by their own addresses and those of their blocks

	dependency map[spec.Address]*spec.Dependency    // by the dependent
	missing    map[*spec.Dependency]*state.Instance // the results so far
}

// findAwaited lists the guests that aren't seen to run, and that no policy leaves off.
func (s *startOrder) findAwaited(seen *observed.Fleet) {
	power := map[[2]string]observed.Power{}
	for address, h := range seen.Hosts {
		for i := 0; h.Reachable && i < len(h.Domains); i++ {
			power[[2]string{string(address), h.Domains[i].UUID}] = h.Domains[i].Power
		}
	}
	s.awaited = map[spec.Address][]*state.Instance{}
	for _, in := range s.st.Instances.All() {
		a, kind, is := in.Address, Stopped, power[[2]string{string(in.Host), in.UUID}]
		if is == observed.PowerCrashed {
			kind = Crashed
		}
		comesBack := s.st.Site.Restarts(in.UUID) || in.StartsWithHost() || PolicyFor(s.st, kind, a) == state.DriftMend
		if s.starts[a] || !is.Active() && ShouldBeOn(s.st, in) && comesBack {
			s.awaited[a] = append(s.awaited[a], in)
			if a.Block() != a {
				s.awaited[a.Block()] = append(s.awaited[a.Block()], in)
			}
		}
	}
}

// findMissing returns an awaited guest that the plan doesn't start, and on which a guest depends, directly or not.
func (s *startOrder) findMissing(a spec.Address) *state.Instance {
	d := s.dependency[a]
	if in, known := s.missing[d]; known || d == nil {
		return in
	}
	s.missing[d] = nil // A cycle ends here.
	for _, name := range d.On {
		for _, in := range s.awaited[name] {
			if s.starts[in.Address] {
				in = s.findMissing(in.Address)
			}
			if in != nil {
				s.missing[d] = in
				return in
			}
		}
	}
	return nil
}
