package placement

// Rejected explains requests that fit on no host, once for all that are equal: an explanation looks at every
// host, and a wrong flavor may be that of thousands of instances. Equal requests share the explanation of the
// first, so the caller begins a new Rejected when room may have come free. The zero value is ready for use.
type Rejected struct {
	known map[rejectedKey]*Placement
}

type rejectedKey struct {
	classKey
	returns bool
}

// Explain says why no host takes r. The result must not be changed.
func (x *Rejected) Explain(s *Scheduler, f *Fleet, r *Request) *Placement {
	if len(r.SameHost)+len(r.DifferentHost) > 0 || f.hints.named(r.Instance) {
		return s.Rank(f, r, false) // no other request is like it
	}
	key := rejectedKey{classKey{facts: r.facts(), group: r.Group}, r.Returns}
	p := x.known[key]
	if p == nil {
		if x.known == nil {
			x.known = map[rejectedKey]*Placement{}
		}
		p = s.Rank(f, r, false)
		x.known[key] = p
	}
	return p
}

// Version grows with every change of the fleet.
func (f *Fleet) Version() int { return len(f.changes) }
