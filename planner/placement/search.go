package placement

import "slices"

// Outcome is the kind of answer that a search gives.
type Outcome int

// The outcomes.
const (
	Found      Outcome = iota + 1
	Impossible         // it is proven that there is no solution
	GaveUp             // there may be one
)

// Solution is the answer of Index.Search.
type Solution struct {
	Outcome Outcome
	Hosts   []int // for each request, if a solution was found
	Steps   int   // the placements that the search tried; 0 if one by one was enough
	// Homeless lists the requests that no host takes even without the others.
	Homeless []int
	// Aside lists the moves of other instances that must come first, in order; see Index.MakeRoom.
	Aside []Aside
	// CutShort is set if Index.MakeRoom has found nothing, and has not ruled out every set of bystanders.
	CutShort bool
}

// Budget limits the work of searches, so that their answers never depend on time. A unit is about one look at a host.
type Budget struct {
	left   int
	parent *Budget
}

const (
	// SearchWork is the usual budget of one search.
	SearchWork = 40_000_000
	// filterWork is the cost of asking all filters about a host, or of changing the fleet.
	filterWork = 32
)

// NewBudget returns a budget of so many units.
func NewBudget(work int) *Budget { return &Budget{left: work} }

// Part returns a budget that draws on b, up to a limit of its own.
func (b *Budget) Part(work int) *Budget { return &Budget{left: min(work, b.left), parent: b} }

// IsSpent reports whether nothing is left.
func (b *Budget) IsSpent() bool { return b.left <= 0 }

func (b *Budget) spend(work int) {
	for ; b != nil; b = b.parent {
		b.left -= work
	}
}

// Search finds hosts for all requests at once. It first picks them one by one, in order, and searches only if that
// fails. None of the instances may be in the fleet, which is left unchanged.
func (x *Index) Search(rs []*Request, budget *Budget) Solution {
	budget.spend(len(rs) * 4 * filterWork)
	if hosts := x.PickEach(rs); !slices.Contains(hosts, -1) {
		return Solution{Outcome: Found, Hosts: hosts}
	}
	return newSearch(x, rs, budget).solve()
}

// PickEach picks a host, or -1, for one request after the other. It leaves the fleet unchanged.
func (x *Index) PickEach(rs []*Request) []int {
	hosts := make([]int, len(rs))
	for k, r := range rs {
		hosts[k] = x.Pick(r)
		if hosts[k] >= 0 {
			x.fleet.Put(hosts[k], r.Footprint())
		}
	}
	x.fleet.RemoveAll(rs, hosts)
	return hosts
}

// Accepts reports whether host i passes all filters for r, whose instance must not be in the fleet.
func (x *Index) Accepts(r *Request, i int) bool {
	return passes(x.static, x.fleet, r, i) && passes(x.dynamic, x.fleet, r, i)
}

// HasCandidates reports whether any host passes the static filters for r. If none does, no move makes room for it.
func (x *Index) HasCandidates(r *Request) bool { return len(x.candidates(r.facts(), r)) > 0 }

// Footprint is Occupant together with the volumes that are made for the instance, or travel with it.
func (r *Request) Footprint() Occupant {
	o := r.Occupant()
	if len(r.Volumes) > 0 {
		o.Luggage = &CarriedVolumes{Volumes: r.Volumes}
	}
	return o
}

// PutAll puts the footprint of each request on its host, unless that is -1.
func (f *Fleet) PutAll(rs []*Request, hosts []int) {
	for k, i := range hosts {
		if i >= 0 {
			f.Put(i, rs[k].Footprint())
		}
	}
}

// RemoveAll undoes PutAll.
func (f *Fleet) RemoveAll(rs []*Request, hosts []int) {
	for k, i := range hosts {
		if i >= 0 {
			f.Remove(i, rs[k].Footprint())
		}
	}
}

// Close keeps an Index from choosing the hosts, until reopen is called.
func (f *Fleet) Close(hosts ...int) (reopen func()) {
	count := func(n int) {
		for _, i := range hosts {
			f.Hosts[i].closed += n
			f.changes = append(f.changes, int32(i))
		}
	}
	count(1)
	return func() { count(-1) }
}

// IsOpen reports whether the host takes instances at all.
func (h *Host) IsOpen() bool { return h.Refusal == "" && h.closed == 0 }

// notClosed is the filter behind Fleet.Close.
func notClosed() Filter {
	return Filter{Name: "compute", Passes: func(f *Fleet, _ *Request, i int) bool { return f.Hosts[i].closed == 0 }}
}
