package placement

import "sort"

// class caches which hosts pass, and their weights, for requests that every host answers alike.
//
// Placing an instance changes one host and the free space of its pool. The class follows the fleet's list of changes
// and re-evaluates that host alone. A weight depends on the other passing hosts only through each weigher's bounds.
// While these hold, the best host comes from a tournament tree in O(log hosts). When a bound moves, all weights are
// recomputed from the stored raw values in one pass over plain arrays.
type class struct {
	fleet   *Fleet
	request *Request
	dynamic []Filter

	hosts  []int32 // candidates in spec order; a position is an index into it
	passes []bool  // by position
	count  int     // the number of passing hosts
	scales []scale
	weight []float64 // by position

	pool  poolWatch
	seen  int  // how many of the fleet's changes are applied
	fresh bool // the weights match the current bounds
	tree  tournament
}

// scale is one weigher's raw values in a class, and their bounds over the passing hosts.
type scale struct {
	weigher  Weigher
	raw      []float64 // by position
	lo, hi   float64
	nlo, nhi int     // how many passing hosts are at the bounds
	wlo, whi float64 // the bounds that the weights were made with
}

func newClass(x *Index, r *Request, hosts []int32) *class {
	c := &class{
		fleet: x.fleet, request: r, dynamic: x.dynamic,
		hosts: hosts, passes: make([]bool, len(hosts)), weight: make([]float64, len(hosts)),
	}
	for _, w := range x.scheduler.applicable(r) {
		c.scales = append(c.scales, scale{weigher: w, raw: make([]float64, len(hosts))})
	}
	c.rebuild()
	return c
}

// rebuild evaluates every candidate.
func (c *class) rebuild() {
	c.count = 0
	for p, i := range c.hosts {
		c.passes[p] = passes(c.dynamic, c.fleet, c.request, int(i))
		if !c.passes[p] {
			continue // A weigher of the spec's own need not have a value for this host.
		}
		c.count++
		for k := range c.scales {
			s := &c.scales[k]
			s.raw[p] = s.weigher.Raw(c.fleet, c.request, int(i))
		}
	}
	for k := range c.scales {
		c.scales[k].findBounds(c.passes)
	}
	c.pool.reset(c.fleet, c.request, c.hosts)
	c.seen, c.fresh = len(c.fleet.changes), false
}

// catchUp re-evaluates the hosts that changed since the last call.
func (c *class) catchUp() {
	changes := c.fleet.changes[c.seen:]
	if len(changes) > len(c.hosts) || !c.pool.inBounds() {
		c.rebuild()
		return
	}
	for _, i := range changes {
		if p := sort.Search(len(c.hosts), func(k int) bool { return c.hosts[k] >= i }); p < len(c.hosts) &&
			c.hosts[p] == i {
			c.update(p)
		}
	}
	c.seen = len(c.fleet.changes)
}

// update re-evaluates the host at one position.
func (c *class) update(p int) {
	i := int(c.hosts[p])
	was, is := c.passes[p], passes(c.dynamic, c.fleet, c.request, i)
	c.passes[p] = is
	for k := range c.scales {
		s := &c.scales[k]
		old := s.raw[p]
		if is {
			s.raw[p] = s.weigher.Raw(c.fleet, c.request, i)
		}
		if was == is && old == s.raw[p] {
			continue
		}
		s.replace(was, old, is, s.raw[p], c.passes)
	}
	switch {
	case was && !is:
		c.count--
	case is && !was:
		c.count++
	}
	if !c.fresh {
		return
	}
	if c.boundsMoved() {
		c.fresh = false
		return
	}
	c.weight[p] = c.weigh(p)
	if c.tree.built {
		c.tree.update(p, c.passes, c.weight)
	}
}

// boundsMoved reports whether a bound has changed since the weights were computed.
func (c *class) boundsMoved() bool {
	for k := range c.scales {
		s := &c.scales[k]
		if s.hi != s.whi || s.weigher.lowerBound(s.lo) != s.wlo {
			return true
		}
	}
	return false
}

func (c *class) weigh(p int) float64 {
	total := 0.0
	for k := range c.scales {
		s := &c.scales[k]
		total += float64(s.weigher.Multiplier * normalize(s.raw[p], s.wlo, s.whi))
	}
	return total
}

// best returns the ordinal of the passing host that weighs most, the first of equals, or -1.
func (c *class) best() int {
	if c.count == 0 {
		return -1
	}
	if c.fresh {
		if !c.tree.built {
			c.tree.build(c.passes, c.weight)
		}
		return int(c.hosts[c.tree.winner()])
	}
	return int(c.hosts[c.weighAll()])
}

// weighAll recomputes all weights and returns the best position. The tree is built only once the bounds have held for
// another request, because it is wasted if they never do.
func (c *class) weighAll() int {
	clear(c.weight)
	for k := range c.scales {
		s := &c.scales[k]
		s.wlo, s.whi = s.weigher.lowerBound(s.lo), s.hi
		if s.wlo == s.whi {
			continue // every norm is 0
		}
		lo, width, multiplier := s.wlo, s.whi-s.wlo, s.weigher.Multiplier
		for p, raw := range s.raw {
			c.weight[p] += float64(multiplier * ((raw - lo) / width))
		}
	}
	best := -1
	for p, ok := range c.passes {
		if ok && (best < 0 || c.weight[p] > c.weight[best]) {
			best = p
		}
	}
	c.fresh, c.tree.built = true, false
	return best
}

// findBounds finds the bounds.
func (s *scale) findBounds(passes []bool) {
	s.nlo, s.nhi, s.lo, s.hi = 0, 0, 0, 0
	for p, ok := range passes {
		if ok {
			s.include(s.raw[p])
		}
	}
}

// include widens the bounds by a value.
func (s *scale) include(v float64) {
	if s.nlo == 0 || v < s.lo {
		s.lo, s.nlo = v, 1
	} else if v == s.lo {
		s.nlo++
	}
	if s.nhi == 0 || v > s.hi {
		s.hi, s.nhi = v, 1
	} else if v == s.hi {
		s.nhi++
	}
}

// replace updates the bounds after a host's raw value went from old to v. was and is state whether the host passed
// before and passes now. passes and s.raw must be up to date.
func (s *scale) replace(was bool, old float64, is bool, v float64, passes []bool) {
	if was {
		if old == s.lo {
			s.nlo--
		}
		if old == s.hi {
			s.nhi--
		}
		if s.nlo == 0 || s.nhi == 0 {
			s.findBounds(passes)
			return
		}
	}
	if is {
		s.include(v)
	}
}

// tournament is a tree of matches between neighbouring positions: the winner weighs more, and of
// equals the left one, which comes first in the spec, wins.
type tournament struct {
	built bool
	size  int     // leaves, a power of two
	node  []int32 // winning position below each node, -1 for none; node[1] is the root
}

func (t *tournament) winner() int { return int(t.node[1]) }

func (t *tournament) build(passes []bool, weight []float64) {
	t.size = 1
	for t.size < len(passes) {
		t.size *= 2
	}
	if len(t.node) != 2*t.size {
		t.node = make([]int32, 2*t.size)
	}
	for p := range t.size {
		t.node[t.size+p] = -1
		if p < len(passes) && passes[p] {
			t.node[t.size+p] = int32(p)
		}
	}
	for n := t.size - 1; n > 0; n-- {
		t.node[n] = heavier(t.node[2*n], t.node[2*n+1], weight)
	}
	t.built = true
}

// update plays the matches above position p again.
func (t *tournament) update(p int, passes []bool, weight []float64) {
	n := t.size + p
	t.node[n] = -1
	if passes[p] {
		t.node[n] = int32(p)
	}
	for n /= 2; n > 0; n /= 2 {
		t.node[n] = heavier(t.node[2*n], t.node[2*n+1], weight)
	}
}

func heavier(left, right int32, weight []float64) int32 {
	switch {
	case left < 0:
		return right
	case right < 0 || weight[left] >= weight[right]:
		return left
	}
	return right
}
