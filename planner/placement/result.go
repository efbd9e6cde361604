package placement

import "github.com/novaplan/novaplan/spec"

// Placement explains where an instance goes.
type Placement struct {
	Host       spec.Address // "" if no host is left
	Weight     float64      // 0 when there was only one to choose from
	Candidates int          // the number of hosts considered
	Rejections []Rejection  // per filter, in filter order
	Nearest    *Nearest     // set if no host is left
	Ranked     []RankedHost // only in explanations
}

// Rejection counts the hosts that one filter removed.
type Rejection struct {
	Filter  string
	Hosts   int
	Example string       // one host and its reason
	Reasons []HostReason // every host, only in explanations
}

// HostReason is why a filter removed a host.
type HostReason struct {
	Host    spec.Address
	Message string // "ram: wants 4096 MiB, 2048 of 6144 left at ratio 1.5"
}

// Nearest is the host that came closest: rejected by the last filter, lacking least.
type Nearest struct {
	Host    spec.Address
	Name    string
	Filter  string
	Message string
}

// RankedHost is a host that passed, with its weight in parts.
type RankedHost struct {
	Host   spec.Address
	Weight float64
	Parts  []WeightPart
}

// WeightPart is one weigher's share of a weight.
type WeightPart struct {
	Weigher    string
	Raw        float64
	Normalized float64
	Multiplier float64
}

// Rejected caches the explanations of requests that fit on no host. An explanation evaluates every host, and thousands
// of instances may share one oversized flavor. The caller must start a new Rejected whenever room may have been freed.
// The zero value is ready for use.
type Rejected struct {
	known map[classKey]*Placement
}

// Explain says why no host takes r. The result must not be changed.
func (x *Rejected) Explain(s *Scheduler, f *Fleet, r *Request) *Placement {
	if len(r.SameHost)+len(r.DifferentHost) > 0 || f.hints.mentions(r.Instance) {
		return s.Best(f, r) // Hints make the request unique.
	}
	key := classKey{facts: r.facts(), group: r.Group, own: s.own.classOf(r)}
	p := x.known[key]
	if p == nil {
		if x.known == nil {
			x.known = map[classKey]*Placement{}
		}
		p = s.Best(f, r)
		x.known[key] = p
	}
	return p
}
