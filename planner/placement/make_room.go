package placement

import (
	"cmp"
	"slices"
)

// Bystander is an instance in the fleet that may move to make room. No other instance may depend on its host, and its
// request must have the footprint that it has there.
type Bystander struct {
	Request *Request
	Host    int
}

// Aside is the move of a bystander.
type Aside struct {
	Bystander int // its position
	To        int
}

// MakeRoom is Search for requests that don't fit unless bystanders move, each once. It builds a solution request by
// request, and then tries all smaller sets of bystanders for as long as the budget lasts. It never answers Impossible.
func (x *Index) MakeRoom(rs []*Request, bystanders []Bystander, budget *Budget) Solution {
	if len(bystanders) == 0 || !x.fleet.HasRoomInTotal(rs) {
		return Solution{Outcome: GaveUp}
	}
	m := &roomMaker{index: x, fleet: x.fleet, bystanders: bystanders, budget: budget, moved: map[int]bool{}}
	m.sortBystanders()
	if m.isHopeless(rs) {
		return Solution{Outcome: GaveUp}
	}
	best := m.dropNeedless(rs, m.build(rs))
	m.budget, m.cutShort = budget.Part(SearchWork/2), false
	for n := 1; n <= len(bystanders) && (best.Outcome != Found || n < len(best.Aside)); n++ {
		if fewer := m.trySets(rs, nil, 0, n); fewer.Outcome == Found {
			return fewer
		}
	}
	best.CutShort = best.Outcome != Found && (m.cutShort || m.budget.IsSpent())
	return best
}

// HasRoomInTotal reports whether the open hosts together have the memory and the vCPUs for the requests.
func (f *Fleet) HasRoomInTotal(rs []*Request) bool {
	var memory, vcpus int64
	for _, h := range f.Hosts {
		if h.IsOpen() {
			memory, vcpus = memory+max(0, h.freeMemoryMiB()), vcpus+max(0, h.freeVCPUs())
		}
	}
	for _, r := range rs {
		memory, vcpus = memory-r.Size.OrdinaryMiB(), vcpus-int64(r.Size.SharedVCPUs())
	}
	return memory >= 0 && vcpus >= 0
}

type roomMaker struct {
	index      *Index
	fleet      *Fleet
	budget     *Budget
	bystanders []Bystander
	order      []int        // positions of bystanders, the smallest first
	moved      map[int]bool // those that are on another host for now
	cutShort   bool         // a search has given up
}

func (m *roomMaker) sortBystanders() {
	for b := range m.bystanders {
		m.order = append(m.order, b)
	}
	slices.SortStableFunc(m.order, func(a, b int) int {
		return cmp.Or(compareSizes(m.bystanders[a].Request, m.bystanders[b].Request),
			m.bystanders[a].Host-m.bystanders[b].Host)
	})
}

func compareSizes(a, b *Request) int {
	return cmp.Or(cmp.Compare(a.Size.MemoryMiB, b.Size.MemoryMiB), a.Size.VCPUs-b.Size.VCPUs)
}

// lift takes bystanders out of the fleet, and lower puts them back.
func (m *roomMaker) lift(set ...int) {
	m.budget.spend(2 * filterWork * len(set))
	for _, b := range set {
		m.fleet.Remove(m.bystanders[b].Host, m.bystanders[b].Request.Footprint())
	}
}

func (m *roomMaker) lower(set ...int) {
	for _, b := range set {
		m.fleet.Put(m.bystanders[b].Host, m.bystanders[b].Request.Footprint())
	}
}

// isHopeless reports whether it is plain that the requests don't fit even if all bystanders are placed anew.
func (m *roomMaker) isHopeless(rs []*Request) bool {
	m.lift(m.order...)
	defer m.lower(m.order...)
	if m.index.Search(rs, m.budget.Part(SearchWork/16)).Outcome == Impossible {
		return true
	}
	all := slices.Clone(rs)
	for _, b := range m.bystanders {
		g := b.Request.Group
		if g != nil && slices.ContainsFunc(rs, func(r *Request) bool { return r.Group == g }) {
			all = append(all, b.Request)
		}
	}
	return m.index.Search(all, m.budget.Part(SearchWork/16)).Outcome == Impossible
}

// try searches for hosts of the requests and of a set of bystanders, and for an order in which these can move.
func (m *roomMaker) try(rs []*Request, set []int) Solution {
	all := slices.Clone(rs)
	for _, b := range set {
		q := *m.bystanders[b].Request
		q.Tried = append(slices.Clip(q.Tried), m.fleet.Hosts[m.bystanders[b].Host].Address)
		all = append(all, &q)
	}
	m.lift(set...)
	defer m.lower(set...)
	var aside []Aside
	s := newSearch(m.index, all, m.budget.Part(SearchWork/16))
	s.accepts = func() bool {
		m.fleet.RemoveAll(all, s.hosts)
		m.lower(set...)
		aside = m.orderMoves(set, s.hosts[len(rs):])
		m.lift(set...)
		m.fleet.PutAll(all, s.hosts)
		s.budget.spend(filterWork * len(all))
		s.hasTwins = false // Hosts that end alike need not begin alike.
		return len(aside) == len(set)
	}
	if outcome := s.solve().Outcome; outcome != Found {
		m.cutShort = m.cutShort || outcome == GaveUp
		return Solution{Outcome: GaveUp}
	}
	return Solution{Outcome: Found, Hosts: s.hosts[:len(rs)], Aside: aside}
}

// orderMoves returns as many moves of bystanders to their hosts as can be made one after the other.
func (m *roomMaker) orderMoves(set, hosts []int) (made []Aside) {
	for before := -1; len(made) > before; {
		before = len(made)
		for k, b := range set {
			if m.moved[b] {
				continue
			}
			m.lift(b)
			fits := m.index.Accepts(m.bystanders[b].Request, hosts[k])
			if m.lower(b); fits {
				made = append(made, Aside{b, hosts[k]})
				defer m.move(Aside{b, hosts[k]})()
			}
		}
	}
	return made
}

// move makes a move in the fleet.
func (m *roomMaker) move(a Aside) (undo func()) {
	footprint := m.bystanders[a.Bystander].Request.Footprint()
	m.lift(a.Bystander)
	m.fleet.Put(a.To, footprint)
	m.moved[a.Bystander] = true
	return func() {
		m.fleet.Remove(a.To, footprint)
		m.lower(a.Bystander)
		delete(m.moved, a.Bystander)
	}
}

// trySets tries the ways to extend a set to n bystanders, from those at position first of the order onwards.
func (m *roomMaker) trySets(rs []*Request, set []int, first, n int) Solution {
	if len(set) == n {
		return m.try(rs, set)
	}
	for at := first; at+n-len(set) <= len(m.order) && !m.budget.IsSpent(); at++ {
		if at > first && m.areAlike(m.bystanders[m.order[at-1]], m.bystanders[m.order[at]]) {
			continue
		}
		if found := m.trySets(rs, append(set, m.order[at]), at+1, n); found.Outcome == Found {
			return found
		}
	}
	return Solution{Outcome: GaveUp}
}

func (m *roomMaker) areAlike(a, b Bystander) bool {
	isPlain := func(r *Request) bool { return r.Demand == nil && isIndexable(r) && !m.fleet.hints.mentions(r.Instance) }
	return a.Host == b.Host && a.Request.Group == b.Request.Group && m.index.scheduler.own == nil &&
		isPlain(a.Request) && isPlain(b.Request) && a.Request.facts() == b.Request.facts()
}

// dropNeedless leaves each bystander of a solution in place without which there is one too.
func (m *roomMaker) dropNeedless(rs []*Request, best Solution) Solution {
	for _, dropped := range slices.Backward(best.Aside) {
		var set []int
		for _, a := range best.Aside {
			if a.Bystander != dropped.Bystander {
				set = append(set, a.Bystander)
			}
		}
		if m.budget.IsSpent() || len(set) == 0 {
			break
		}
		if fewer := m.try(rs, set); fewer.Outcome == Found {
			best = fewer
		}
	}
	return best
}

// build places the requests in turn, the hardest first, and clears a host for each that finds none.
func (m *roomMaker) build(rs []*Request) Solution {
	whole := Solution{Outcome: Found, Hosts: make([]int, len(rs))}
	for _, positions := range m.bundles(rs) {
		bundle := make([]*Request, len(positions))
		for k, at := range positions {
			bundle[k] = rs[at]
		}
		found := m.index.Search(bundle, m.budget.Part(SearchWork/16))
		if found.Outcome != Found {
			found = m.clearHost(bundle)
		}
		if found.Outcome != Found {
			return found
		}
		for _, a := range found.Aside {
			defer m.move(a)()
		}
		m.fleet.PutAll(bundle, found.Hosts)
		defer m.fleet.RemoveAll(bundle, found.Hosts)
		for k, at := range positions {
			whole.Hosts[at] = found.Hosts[k]
		}
		whole.Aside = append(whole.Aside, found.Aside...)
	}
	return whole
}

// Bundles returns the positions of the requests, in sets that affinity or same_host ties together.
func (f *Fleet) Bundles(rs []*Request) (all [][]int) {
	taken := make([]bool, len(rs))
	for first, r := range rs {
		if taken[first] {
			continue
		}
		bundle := []int{first}
		for k := 0; k < len(bundle) && (!isIndexable(r) || f.IsFollowed(r.Instance)); k++ {
			for at := first + 1; at < len(rs); at++ {
				if !taken[at] && mustStayTogether(rs[bundle[k]], rs[at]) {
					taken[at], bundle = true, append(bundle, at)
				}
			}
		}
		all = append(all, bundle)
	}
	return all
}

// bundles is Fleet.Bundles with those first that have few hosts, and then the large ones.
func (m *roomMaker) bundles(rs []*Request) [][]int {
	all, choice := m.fleet.Bundles(rs), make([]int, len(rs))
	for k, r := range rs {
		choice[k] = len(m.index.candidates(r.facts(), r))
	}
	slices.SortStableFunc(all, func(a, b []int) int {
		return cmp.Or(choice[a[0]]-choice[b[0]], len(b)-len(a), compareSizes(rs[b[0]], rs[a[0]]))
	})
	return all
}

// clearHost finds the fewest and smallest bystanders of one host that make room for a bundle.
func (m *roomMaker) clearHost(bundle []*Request) Solution {
	movable := make([][]int, len(m.fleet.Hosts)) // by host, the largest first
	for _, b := range slices.Backward(m.order) {
		if host := m.bystanders[b].Host; !m.moved[b] && m.hasOtherHost(b) {
			movable[host] = append(movable[host], b)
		}
	}
	var sets [][]int
	for i, own := range movable {
		for k := 0; k < len(own) && !m.budget.IsSpent(); k++ {
			if k > 0 && compareSizes(m.bystanders[own[k-1]].Request, m.bystanders[own[k]].Request) == 0 {
				continue
			}
			set := m.inTheWay(bundle, i, own[k:])
			if len(set) == 0 {
				break
			}
			sets = append(sets, set)
		}
	}
	slices.SortStableFunc(sets, func(a, b []int) int {
		return cmp.Or(len(a)-len(b), compareSizes(m.bystanders[a[0]].Request, m.bystanders[b[0]].Request))
	})
	for _, set := range sets {
		if found := m.try(bundle, set); found.Outcome == Found || m.budget.IsSpent() {
			return found
		}
	}
	return Solution{Outcome: GaveUp}
}

func (m *roomMaker) hasOtherHost(b int) bool {
	m.lift(b)
	defer m.lower(b)
	defer m.fleet.Close(m.bystanders[b].Host)()
	return m.index.Pick(m.bystanders[b].Request) >= 0
}

// inTheWay returns a set of candidates, early ones first, without which host i takes a bundle. It returns none if all
// of them aren't enough.
func (m *roomMaker) inTheWay(bundle []*Request, i int, candidates []int) (set []int) {
	fits := func() bool {
		m.budget.spend(4 * filterWork * len(bundle))
		if len(bundle) == 1 {
			return m.index.Accepts(bundle[0], i)
		}
		return m.index.scheduler.takesAll(m.fleet, bundle, i)
	}
	n := 0
	for ; !fits(); n++ {
		if n == len(candidates) {
			m.lower(candidates...)
			return nil
		}
		m.lift(candidates[n])
	}
	for _, b := range candidates[:n] {
		if m.lower(b); !fits() {
			m.lift(b)
			set = append(set, b)
		}
	}
	m.lower(set...)
	return set
}
