package placement

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/spec"
)

// PresetNova names Nova's classic filters and weigher in a scheduler block. Without a preset all are in force.
const PresetNova = "nova"

// Scheduler is a placement policy: the filters and weighers in force, in order. One with filters or weighers of the
// spec's own remembers their results, so it serves one plan and is not safe for concurrent use.
type Scheduler struct {
	filters  []Filter
	weighers []Weigher  // with the multipliers in force; none is 0
	own      *ownPolicy // nil if there are only built-in ones
}

// New returns the policy that a scheduler block asks for. Names that don't exist are left out: the
// language refuses them before.
func New(s spec.Scheduler) *Scheduler { return NewAnswered(s, external.Answers{}) }

// NewAnswered is New with the answers of the external scheduler, if the block has one.
func NewAnswered(s spec.Scheduler, answers external.Answers) *Scheduler {
	x := &Scheduler{filters: allFilters()}
	weighers := allWeighers()
	if s.Preset == PresetNova {
		x.filters, weighers = novaFilters(), []Weigher{ramWeigher()}
	}
	if s.Filters != nil {
		x.filters = chosenFilters(s.Filters)
	}
	for _, w := range allWeighers() {
		m, named := s.Multipliers[w.Name]
		preset := slices.ContainsFunc(weighers, func(p Weigher) bool { return p.Name == w.Name })
		if !named && !preset {
			continue
		}
		if named {
			w.Multiplier = m
		}
		if s.Preset == PresetNova {
			w = w.asNova()
		}
		if w.Multiplier != 0 {
			x.weighers = append(x.weighers, w)
		}
	}
	if s.HasOwn() {
		x.addOwn(s, answers)
	}
	return x
}

// Uses reports whether a filter is in force.
func (s *Scheduler) Uses(filter string) bool {
	return slices.ContainsFunc(s.filters, func(f Filter) bool { return f.Name == filter })
}

// Objection describes an extra spec of the flavor that host i does not meet, or returns "".
func (s *Scheduler) Objection(f *Fleet, r *Request, i int) string {
	for k := range s.filters {
		x := &s.filters[k]
		if (x.Name == "compute_capabilities" || x.Name == "aggregate_instance_extra_specs") && !x.Passes(f, r, i) {
			return x.message(f, r, i)
		}
	}
	return ""
}

// applicable returns the weighers that apply to r.
func (s *Scheduler) applicable(r *Request) []Weigher {
	var ws []Weigher
	for _, w := range s.weighers {
		if w.Applies(r) {
			ws = append(ws, w)
		}
	}
	return ws
}

// Best evaluates every host and returns the best one for r, with the number of hosts that each filter removed, and the
// nearest miss if none is left. It does not change the fleet.
func (s *Scheduler) Best(f *Fleet, r *Request) *Placement {
	p, _ := s.evaluate(f, r, (*Filter).summarizeRejection)
	return p
}

// Explain is like Best, but adds the reason of every rejected host and the weight of every other one, in parts.
func (s *Scheduler) Explain(f *Fleet, r *Request) *Placement {
	p, ranked := s.evaluate(f, r, (*Filter).explainRejection)
	slices.SortStableFunc(ranked, func(a, b RankedHost) int { return cmp.Compare(b.Weight, a.Weight) })
	p.Ranked = ranked
	return p
}

// rejectionFunc describes the hosts that a filter removed.
type rejectionFunc func(x *Filter, f *Fleet, r *Request, removed []int) Rejection

// evaluate filters and weighs all hosts. It also returns those that pass, in spec order.
func (s *Scheduler) evaluate(f *Fleet, r *Request, describe rejectionFunc) (*Placement, []RankedHost) {
	s.own.classOf(r) // The caller may have changed r since it was last seen.
	p := &Placement{Candidates: len(f.Hosts)}
	ranked := s.weigh(f, r, s.filter(f, r, describe, p))
	for _, h := range ranked {
		if p.Host == "" || h.Weight > p.Weight {
			p.Host, p.Weight = h.Host, h.Weight
		}
	}
	return p, ranked
}

// filter returns the hosts that pass, and notes in p why the others do not.
func (s *Scheduler) filter(f *Fleet, r *Request, describe rejectionFunc, p *Placement) []int {
	left := make([]int, len(f.Hosts))
	for i := range left {
		left[i] = i
	}
	var short []shortfall
	for k := range s.filters {
		x := &s.filters[k]
		kept, removed := left[:0:0], []int(nil)
		for _, i := range left {
			if x.Passes(f, r, i) {
				kept = append(kept, i)
			} else {
				removed = append(removed, i)
			}
		}
		left = kept
		if len(removed) > 0 {
			p.Rejections = append(p.Rejections, describe(x, f, r, removed))
			p.Nearest = x.nearest(f, r, removed)
			if x.Lack != nil {
				short = append(short, shortfall{x, removed})
			}
			if x.Company {
				p.Nearest = cmp.Or(x.nearestPassing(f, r, short), p.Nearest)
			}
		}
	}
	if len(left) > 0 {
		p.Nearest = nil
	}
	return left
}

func (x *Filter) summarizeRejection(f *Fleet, r *Request, removed []int) Rejection {
	example := f.Hosts[removed[0]].Name + ", " + x.message(f, r, removed[0])
	return Rejection{Filter: x.Name, Hosts: len(removed), Example: example}
}

func (x *Filter) explainRejection(f *Fleet, r *Request, removed []int) Rejection {
	rej := x.summarizeRejection(f, r, removed)
	for _, i := range removed {
		rej.Reasons = append(rej.Reasons, HostReason{f.Hosts[i].Address, x.message(f, r, i)})
	}
	return rej
}

// shortfall lists the hosts that a filter removed for a measurable shortfall.
type shortfall struct {
	filter *Filter
	hosts  []int
}

// nearestPassing returns the nearest miss among the hosts that pass x and were removed before for lack of room; nil
// when there is none.
func (x *Filter) nearestPassing(f *Fleet, r *Request, short []shortfall) *Nearest {
	for _, s := range slices.Backward(short) {
		passing := slices.DeleteFunc(slices.Clone(s.hosts), func(i int) bool { return !x.Passes(f, r, i) })
		if len(passing) > 0 {
			return s.filter.nearest(f, r, passing)
		}
	}
	return nil
}

// nearest is the removed host that lacks least, the first of equals.
func (x *Filter) nearest(f *Fleet, r *Request, removed []int) *Nearest {
	best := removed[0]
	if x.Lack != nil {
		for _, i := range removed[1:] {
			if x.Lack(f, r, i) < x.Lack(f, r, best) {
				best = i
			}
		}
	}
	h := f.Hosts[best]
	return &Nearest{Host: h.Address, Name: h.Name, Filter: x.Name, Message: x.message(f, r, best)}
}

// weigh returns the survivors with their weights, in spec order. A single one isn't weighed.
func (s *Scheduler) weigh(f *Fleet, r *Request, survivors []int) []RankedHost {
	ranked := make([]RankedHost, len(survivors))
	for k, i := range survivors {
		ranked[k].Host = f.Hosts[i].Address
	}
	if len(survivors) < 2 {
		return ranked
	}
	for _, w := range s.applicable(r) {
		raws := make([]float64, len(survivors))
		for k, i := range survivors {
			raws[k] = w.Raw(f, r, i)
		}
		lo, hi := w.lowerBound(slices.Min(raws)), slices.Max(raws)
		for k, raw := range raws {
			n := normalize(raw, lo, hi)
			// The conversion prevents a fused multiply-add, so that all processors agree.
			ranked[k].Weight += float64(w.Multiplier * n)
			ranked[k].Parts = append(ranked[k].Parts, WeightPart{w.Name, raw, n, w.Multiplier})
		}
	}
	return ranked
}

// Suits reports whether host i passes the static filters for r, so that it could take r if it were empty.
func (s *Scheduler) Suits(f *Fleet, r *Request, i int) bool {
	return !slices.ContainsFunc(s.filters, func(x Filter) bool { return x.Static && !x.Passes(f, r, i) })
}
