package placement

import (
	"slices"
	"sort"

	"github.com/novaplan/novaplan/spec"
)

// Index picks hosts for many requests in a row, with the same answers as Scheduler.Best. It caches its work for each
// class of equal requests.
type Index struct {
	scheduler *Scheduler
	fleet     *Fleet

	static  []Filter // the scheduler's filters, split by Filter.Static
	dynamic []Filter
	hosts   map[facts][]int32 // static candidates
	classes map[classKey]*class
	scratch scan
}

// classKey identifies requests that every host answers alike: equal facts, the same group, and no difference that
// the spec's own policy reads.
type classKey struct {
	facts
	group *spec.ServerGroup
	own   string
}

// maxOwnClasses limits the memory for a policy that tells many requests apart, for example by name. Equal requests
// mostly follow each other, so forgetting the classes costs little.
const maxOwnClasses = 256

// NewIndex returns an index of f under the policy s. It follows every later change of f.
func NewIndex(s *Scheduler, f *Fleet) *Index {
	x := &Index{scheduler: s, fleet: f, hosts: map[facts][]int32{}, classes: map[classKey]*class{}}
	x.dynamic = []Filter{notClosed()}
	for _, flt := range s.filters {
		if flt.Static {
			x.static = append(x.static, flt)
		} else {
			x.dynamic = append(x.dynamic, flt)
		}
	}
	return x
}

// Pick returns the ordinal of the best host for r, or -1. That is the host of its replica, if that takes it. The caller
// puts the instance there.
func (x *Index) Pick(r *Request) int {
	if r.Replica != nil && x.Accepts(r, r.Replica.To) {
		return r.Replica.To
	}
	key := classKey{facts: r.facts(), group: r.Group, own: x.scheduler.own.classOf(r)}
	if !isIndexable(r) || x.fleet.hints.mentions(r.Instance) {
		return x.scan(r, x.narrow(r, x.candidates(key.facts, r)))
	}
	c := x.classes[key]
	if c == nil {
		if key.own != "" && len(x.classes) >= maxOwnClasses {
			clear(x.classes)
		}
		c = newClass(x, r, x.candidates(key.facts, r))
		x.classes[key] = c
	}
	c.catchUp()
	return c.best()
}

// isIndexable reports whether a placement changes the answer to r only on the host that received it. That is not so if
// r depends on where other instances are.
func isIndexable(r *Request) bool {
	affine := r.Group != nil && r.Group.Policy == spec.Affinity
	return !affine && len(r.SameHost) == 0 && len(r.DifferentHost) == 0
}

// candidates returns the hosts that pass the static filters, in spec order.
func (x *Index) candidates(key facts, r *Request) []int32 {
	if hosts, ok := x.hosts[key]; ok {
		return hosts
	}
	hosts := []int32{}
	for i := range x.fleet.Hosts {
		if passes(x.static, x.fleet, r, i) {
			hosts = append(hosts, int32(i))
		}
	}
	x.hosts[key] = hosts
	return hosts
}

// narrow leaves out hosts that an affinity or same_host would remove anyway, so that a scan is short.
func (x *Index) narrow(r *Request, candidates []int32) []int32 {
	var only []int
	switch {
	case len(r.SameHost) > 0:
		for _, a := range r.SameHost {
			only = append(only, x.fleet.Places(a)...)
		}
	case r.Group != nil && r.Group.Policy == spec.Affinity:
		if only = x.fleet.MemberHosts(r.Group.Address); len(only) == 0 {
			return candidates
		}
	default:
		return candidates
	}
	var hosts []int32
	for _, i := range only {
		at := sort.Search(len(candidates), func(k int) bool { return candidates[k] >= int32(i) })
		if at < len(candidates) && candidates[at] == int32(i) {
			hosts = append(hosts, int32(i))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func passes(filters []Filter, f *Fleet, r *Request, i int) bool {
	for k := range filters {
		if !filters[k].Passes(f, r, i) {
			return false
		}
	}
	return true
}

// scan holds the buffers of Index.scan, for reuse.
type scan struct {
	hosts   []int32
	raw     []float64
	weights []float64
}

// scan picks the best candidate without caching anything.
func (x *Index) scan(r *Request, candidates []int32) int {
	s := &x.scratch
	s.hosts, s.weights = s.hosts[:0], s.weights[:0]
	for _, i := range candidates {
		if passes(x.dynamic, x.fleet, r, int(i)) {
			s.hosts = append(s.hosts, i)
			s.weights = append(s.weights, 0)
		}
	}
	return x.heaviest(r)
}

// heaviest weighs the hosts in the scratch buffer and returns the best one, or -1.
func (x *Index) heaviest(r *Request) int {
	s := &x.scratch
	if len(s.hosts) < 2 {
		return firstOrNone(s.hosts)
	}
	for _, w := range x.scheduler.weighers {
		if w.Applies(r) {
			s.add(x.fleet, r, &w)
		}
	}
	return s.best()
}

func (s *scan) best() int {
	best := 0
	for k, weight := range s.weights {
		if weight > s.weights[best] {
			best = k
		}
	}
	return int(s.hosts[best])
}

func (s *scan) add(f *Fleet, r *Request, w *Weigher) {
	s.raw = s.raw[:0]
	for _, i := range s.hosts {
		s.raw = append(s.raw, w.Raw(f, r, int(i)))
	}
	lo, hi := s.raw[0], s.raw[0]
	for _, v := range s.raw {
		lo, hi = min(lo, v), max(hi, v)
	}
	lo = w.lowerBound(lo)
	for k, v := range s.raw {
		s.weights[k] += float64(w.Multiplier * normalize(v, lo, hi))
	}
}

func firstOrNone(hosts []int32) int {
	if len(hosts) == 0 {
		return -1
	}
	return int(hosts[0])
}
