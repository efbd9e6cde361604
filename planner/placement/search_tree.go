package placement

import (
	"math"
	"math/big"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// search is a depth-first search for the hosts of many requests. planner/DESIGN.md explains it.
type search struct {
	index    *Index
	fleet    *Fleet
	budget   *Budget
	requests []*Request
	filters  []Filter // the dynamic ones, with a same_host that can wait for instances that have no host yet

	kinds     []*kind
	resources []*resource
	searched  map[spec.Address]bool // the instances of the requests
	hasTwins  bool                  // hosts that look alike are interchangeable
	accepts   func() bool           // has the last word on a solution; may be nil

	hosts     []int // by request
	trail     []ban
	steps     int
	attempt   int  // from 0
	deadEnds  int  // that this attempt may still meet
	cut       bool // this attempt has left branches untried
	uncertain bool // a filter that rejected a host might accept it in another order
	rejecting map[string]bool
	sums      [2]big.Int // buffers of fillable
}

// kind is a set of requests that are interchangeable.
type kind struct {
	request  *Request // one of them
	members  []int    // their positions
	left     int      // how many have no host yet
	open     []bool   // by host: may one more go there?
	count    int      // of open hosts
	uses     []use
	size     float64 // of one request, as its share of the scarce resources
	tied     bool    // a placement may close other hosts than its own to this kind
	failures int
}

// ban notes that a host was closed to a kind.
type ban struct {
	kind *kind
	host int
}

func newSearch(x *Index, rs []*Request, budget *Budget) *search {
	s := &search{
		index: x, fleet: x.fleet, budget: budget, requests: rs, filters: slices.Clone(x.dynamic),
		hosts: make([]int, len(rs)), searched: map[spec.Address]bool{}, rejecting: map[string]bool{},
	}
	s.hasTwins = !slices.ContainsFunc(s.filters, func(f Filter) bool { return x.scheduler.own.readsUsage(f.Name) })
	for k := range s.filters {
		if s.filters[k].Name == "same_host" {
			s.filters[k].Passes = s.maySatisfySameHost
		}
	}
	s.formKinds()
	s.findResources()
	return s
}

// formKinds sorts the requests into kinds, and finds the hosts that take each on its own.
func (s *search) formKinds() {
	byKey := map[classKey]*kind{}
	for k, r := range s.requests {
		s.searched[r.Instance] = true
		key := classKey{facts: r.facts(), group: r.Group, own: s.index.scheduler.own.classOf(r)}
		follows := len(r.SameHost)+len(s.fleet.hints.sameHostOf[r.Instance]) > 0
		if follows || len(r.DifferentHost) > 0 || s.fleet.hints.mentions(r.Instance) {
			key.barred = r.Instance
		}
		s.hasTwins = s.hasTwins && !follows && r.Replica == nil
		c := byKey[key]
		if c == nil {
			c = &kind{request: r, tied: follows || r.Group != nil && r.Group.Policy == spec.Affinity}
			byKey[key], s.kinds = c, append(s.kinds, c)
		}
		c.members, c.left = append(c.members, k), c.left+1
	}
	for _, c := range s.kinds {
		if s.budget.spend(len(s.fleet.Hosts)); s.budget.IsSpent() {
			return
		}
		c.open = make([]bool, len(s.fleet.Hosts))
		for _, i := range s.index.candidates(c.request.facts(), c.request) {
			c.open[i] = s.passes(c, int(i))
			if c.open[i] {
				c.count++
			}
		}
	}
}

func (s *search) passes(c *kind, i int) bool {
	s.budget.spend(filterWork)
	stock := s.fleet.Hosts[i].stock
	if c.request.Demand != nil {
		defer func(before int) { s.budget.spend(4*filterWork + stock.work() - before) }(stock.work())
	}
	for k := range s.filters {
		if x := &s.filters[k]; !x.Passes(s.fleet, c.request, i) {
			s.rejecting[x.Name] = true
			s.uncertain = s.uncertain || len(s.requests) > 1 && s.index.scheduler.own.readsUsage(x.Name) ||
				c.request.Demand != nil && (x.Name == "numa_topology" || x.Name == "pci_passthrough") &&
					stock.mayFitOtherwise(c.request.Demand)
			return false
		}
	}
	return true
}

// maySatisfySameHost reports whether every same_host can still be met if r goes to host i.
func (s *search) maySatisfySameHost(f *Fleet, r *Request, i int) bool {
	mayMeet := func(wanted []spec.Address, host int) bool {
		return f.Accompanied(wanted, host) || slices.ContainsFunc(wanted, func(a spec.Address) bool {
			return a != r.Instance && s.searched[a] && len(f.Places(a)) == 0
		})
	}
	if len(r.SameHost) > 0 && !mayMeet(r.SameHost, i) {
		return false
	}
	for _, a := range f.hints.sameHostOf[r.Instance] {
		if at := f.Places(a); len(at) > 0 && at[0] != i && (s.searched[a] || !r.Moves) &&
			!mayMeet(f.hints.sameHost[a], at[0]) {
			return false
		}
	}
	return true
}

func (s *search) solve() Solution {
	if s.budget.IsSpent() {
		return Solution{Outcome: GaveUp, Steps: len(s.requests)}
	}
	var solution Solution
	for _, c := range s.kinds {
		if c.count == 0 {
			solution.Homeless = append(solution.Homeless, c.members...)
		}
	}
	slices.Sort(solution.Homeless)
	solution.Outcome = s.run()
	if solution.Outcome == Found {
		solution.Hosts = s.hosts
	}
	solution.Steps = len(s.requests) + s.steps
	return solution
}

// run makes attempts that may meet more and more dead ends. Each begins with the kinds that failed most often before,
// so that one early mistake doesn't use up the budget. The first ones keep to the weighers.
func (s *search) run() Outcome {
	s.cut = s.findDeficit() == nil
	for attempt, deadEnds := 0, 16; s.cut && !s.budget.IsSpent(); attempt++ {
		s.attempt, s.deadEnds, s.cut = attempt, deadEnds, false
		if s.descend() {
			return Found
		}
		deadEnds += deadEnds / 4
	}
	if s.cut || s.uncertain {
		return GaveUp
	}
	return Impossible
}

// descend places all requests that are left, and reports whether it could. It branches on whether a host gets one more
// request of a kind, or no more at all. It restores the fleet and the kinds in any case.
func (s *search) descend() bool {
	defer s.undo(len(s.trail))
	for {
		c := s.hardestKind()
		if c == nil {
			return s.accepts == nil || s.accepts()
		}
		if s.isDeadEnd(c) {
			s.deadEnds--
			c.failures++
			return false
		}
		s.cut = s.deadEnds < 0 || s.budget.IsSpent()
		if s.cut {
			return false
		}
		i := s.chooseHost(c)
		if found := s.passes(c, i) && s.try(c, i); found || s.cut {
			return found
		}
		for j, open := range c.open {
			if open && j != i && s.areTwins(i, j) {
				s.ban(c, j)
			}
		}
		s.ban(c, i)
	}
}

// try puts one request of a kind on a host, and goes on with the rest.
func (s *search) try(c *kind, i int) bool {
	k, bans, changes := c.members[len(c.members)-c.left], len(s.trail), len(s.fleet.changes)
	footprint := s.requests[k].Footprint()
	s.fleet.Put(i, footprint)
	s.budget.spend(2*filterWork + len(s.kinds))
	s.hosts[k] = i
	s.steps++
	c.left--
	for _, other := range s.kinds {
		first, last := i, i
		if s.areTied(c, other) {
			first, last = 0, len(other.open)-1
		}
		for j := first; j <= last && other.left > 0; j++ {
			if other.open[j] && !s.passes(other, j) {
				s.ban(other, j)
			}
		}
	}
	found := s.descend()
	c.left++
	s.undo(bans)
	s.fleet.Remove(i, footprint)
	s.fleet.changes = s.fleet.changes[:changes] // The fleet is restored, so an Index has nothing to follow.
	return found
}

func (s *search) areTied(a, b *kind) bool {
	return a.tied && b.tied && mustStayTogether(a.request, b.request)
}

func mustStayTogether(a, b *Request) bool {
	return a.Group != nil && a.Group == b.Group && a.Group.Policy == spec.Affinity ||
		slices.Contains(a.SameHost, b.Instance) || slices.Contains(b.SameHost, a.Instance)
}

func (s *search) ban(c *kind, i int) {
	c.open[i] = false
	c.count--
	s.trail = append(s.trail, ban{c, i})
}

// undo takes back all bans but the first n.
func (s *search) undo(n int) {
	for _, b := range s.trail[n:] {
		b.kind.open[b.host] = true
		b.kind.count++
	}
	s.trail = s.trail[:n]
}

// hardestKind returns the kind to place next, or nil if none is left: one without a choice, or else a large one that
// has few hosts and has often failed.
func (s *search) hardestKind() (hardest *kind) {
	s.budget.spend(len(s.kinds))
	most := -1.0
	for _, c := range s.kinds {
		hardness := math.MaxFloat64
		switch {
		case c.left == 0:
			continue
		case c.count == 0:
			return c
		case c.count > 1:
			hardness = float64(c.size*math.Sqrt(float64(1+c.failures))) / float64(c.count)
		}
		if hardness > most {
			hardest, most = c, hardness
		}
	}
	return hardest
}

// chooseHost returns the open host that has the replica or that the weighers prefer, or else the one that a request
// fills best. Every fourth attempt disregards replicas, because their hosts may lead to no solution.
func (s *search) chooseHost(c *kind) int {
	if r := c.request.Replica; r != nil && c.open[r.To] && s.attempt%4 != 3 {
		return r.To
	}
	scan := &s.index.scratch
	scan.hosts, scan.weights = scan.hosts[:0], scan.weights[:0]
	s.budget.spend(len(c.open) + 4*c.count)
	for i, open := range c.open {
		if open {
			scan.hosts, scan.weights = append(scan.hosts, int32(i)), append(scan.weights, 0)
		}
	}
	if s.attempt < 2 || s.attempt%4 == 0 {
		return s.index.heaviest(c.request)
	}
	for k, i := range scan.hosts {
		room, skew := c.fitOn(int(i))
		scan.weights[k] = -room
		if s.attempt%2 == 1 {
			scan.weights[k] -= float64(skewWeight * skew)
		}
	}
	return scan.best()
}

// skewWeight is how much more the proportions of a host's room count than its size, in every second attempt.
const skewWeight = 8

// fitOn returns the value of a host's room to a kind, and by how much a request would put the scarce resources there
// out of proportion, which leaves memory without vCPUs or the reverse.
func (c *kind) fitOn(i int) (room, skew float64) {
	leastBefore, leastAfter, mostBefore, mostAfter := math.MaxFloat64, math.MaxFloat64, 0.0, 0.0
	for _, u := range c.uses {
		free := u.resource.free(i)
		before, after := float64(u.resource.price*float64(free)), float64(u.resource.price*float64(free-u.amount))
		if room += before; u.resource.isScarce {
			leastBefore, mostBefore = min(leastBefore, before), max(mostBefore, before)
			leastAfter, mostAfter = min(leastAfter, after), max(mostAfter, after)
		}
	}
	return room, (mostAfter - leastAfter) - (mostBefore - leastBefore)
}

// areTwins reports whether two hosts are the same to all requests that are left.
func (s *search) areTwins(i, j int) bool {
	s.budget.spend(len(s.resources))
	return s.hasTwins && !slices.ContainsFunc(s.resources, func(r *resource) bool {
		a, b := r.free(i), r.free(j)
		return a != b && min(a, b) < demandOf(r.uses)
	}) && !slices.ContainsFunc(s.kinds, func(c *kind) bool {
		// Equal sums of hardware may be divided differently among cells.
		return c.left > 0 && (c.open[i] != c.open[j] || c.open[i] && c.request.Demand != nil)
	})
}
