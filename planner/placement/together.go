package placement

import "slices"

// Together returns the ordinal of the best host that takes all requests at once, or -1. Those of their replicas come
// first. The others are ranked by the first request. All are limited to among unless that is nil. None of the instances
// may be in the fleet, which is left unchanged.
func (x *Index) Together(rs []*Request, among []int) int {
	first := *rs[0]
	first.SameHost, first.DifferentHost = nil, nil // The hints may name one of the other requests.
	candidates := x.candidates(first.facts(), &first)
	if among != nil {
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(i int32) bool {
			return !slices.Contains(among, int(i))
		})
	}
	for _, r := range rs {
		if c := r.Replica; c != nil && slices.Contains(candidates, int32(c.To)) && x.fleet.Hosts[c.To].IsOpen() &&
			x.scheduler.takesAll(x.fleet, rs, c.To) {
			return c.To
		}
	}
	best := x.scan(&first, candidates)
	if best < 0 || x.scheduler.takesAll(x.fleet, rs, best) {
		return best
	}
	for _, i := range x.scratch.ranked() {
		if i != best && x.scheduler.takesAll(x.fleet, rs, i) {
			return i
		}
	}
	return -1
}

// ranked returns the hosts of the last scan, the heaviest first, of equals the first.
func (s *scan) ranked() []int {
	order := make([]int, len(s.hosts))
	for k := range order {
		order[k] = k
	}
	slices.SortStableFunc(order, func(a, b int) int {
		switch {
		case s.weights[a] > s.weights[b]:
			return -1
		case s.weights[a] < s.weights[b]:
			return 1
		}
		return 0
	})
	for k, at := range order {
		order[k] = int(s.hosts[at])
	}
	return order
}

// takesAll reports whether host i takes all requests: each one passes the filters when all others are there.
func (s *Scheduler) takesAll(f *Fleet, rs []*Request, i int) bool {
	k, _ := s.firstRejection(f, rs, i, func(*Filter, *Request) {})
	return k < 0
}

// firstRejection returns the index of the first filter that rejects one of the requests on host i when all the others
// are there, and that request. It calls note while they are still there. If all pass, it returns -1 and nil.
func (s *Scheduler) firstRejection(f *Fleet, rs []*Request, i int, note func(*Filter, *Request)) (int, *Request) {
	changes := len(f.changes)
	for _, r := range rs {
		f.Put(i, r.Occupant())
	}
	defer func() {
		for _, r := range rs {
			f.Remove(i, r.Occupant())
		}
		f.changes = f.changes[:changes] // The fleet is restored, so an Index has nothing to follow.
	}()
	for k := range s.filters {
		for _, r := range rs {
			f.Remove(i, r.Occupant())
			ok := s.filters[k].Passes(f, r, i)
			if !ok {
				note(&s.filters[k], r)
			}
			f.Put(i, r.Occupant())
			if !ok {
				return k, r
			}
		}
	}
	return -1, nil
}

// RankTogether says why no host takes all requests at once: how many hosts each filter removed for one of
// them, and the nearest miss. None of the instances may be in the fleet, which is afterwards as it was.
func (s *Scheduler) RankTogether(f *Fleet, rs []*Request) *Placement {
	p := &Placement{Candidates: len(f.Hosts)}
	removed := make([]*Rejection, len(s.filters))
	last, least := -1, 0.0
	for i, h := range f.Hosts {
		var lack float64
		var message string
		k, r := s.firstRejection(f, rs, i, func(x *Filter, r *Request) {
			if x.Lack != nil {
				lack = x.Lack(f, r, i)
			}
			message = string(r.Instance) + ", " + x.message(f, r, i)
		})
		if r == nil {
			continue
		}
		if removed[k] == nil {
			removed[k] = &Rejection{Filter: s.filters[k].Name, Example: h.Name + ", " + message}
		}
		removed[k].Hosts++
		if k > last || k == last && lack < least {
			last, least = k, lack
			p.Nearest = &Nearest{Host: h.Address, Name: h.Name, Filter: s.filters[k].Name, Message: message}
		}
	}
	for _, r := range removed {
		if r != nil {
			p.Rejections = append(p.Rejections, *r)
		}
	}
	return p
}
