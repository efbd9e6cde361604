package placement

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// keptHosts is how many of the heaviest hosts a decision has.
const keptHosts = 3

// Decision describes, for the record, the choice of host i for r.
func (s *Scheduler) Decision(f *Fleet, r *Request, i int) *state.Decision {
	p, ranked := s.evaluate(f, r, (*Filter).summarizeRejection)
	d := &state.Decision{Host: f.Hosts[i].Name, Candidates: p.Candidates}
	for _, one := range p.Rejections {
		d.Rejections = append(d.Rejections, state.Rejection{Filter: one.Filter, Hosts: one.Hosts, Example: one.Example})
	}
	slices.SortStableFunc(ranked, func(a, b RankedHost) int { return cmp.Compare(b.Weight, a.Weight) })
	for k, h := range ranked {
		if k >= keptHosts && h.Host != f.Hosts[i].Address {
			continue
		}
		weighed := state.Weighed{Host: f.nameOf(h.Host), Weight: h.Weight}
		for _, part := range h.Parts {
			if part.Raw != 0 || part.Normalized != 0 {
				weighed.Parts = append(weighed.Parts, state.WeightPart(part))
			}
		}
		d.Best = append(d.Best, weighed)
	}
	return d
}

// Filters returns the names of the filters in force, in order.
func (s *Scheduler) Filters() (names []string) {
	for k := range s.filters {
		names = append(names, s.filters[k].Name)
	}
	return names
}
