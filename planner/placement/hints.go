package placement

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// hints are what instances wrote about each other, from the side of those that they named. What one of them wants of
// the other holds whichever of the two is placed later.
type hints struct {
	seeks     map[spec.Address][]spec.Address // instance -> its same_host
	soughtBy  map[spec.Address][]spec.Address // instance -> whose same_host names it
	shunnedBy map[spec.Address][]spec.Address // instance -> whose different_host names it
}

// Heed notes what instances wrote in same_host and different_host, for when those that they name are placed.
func (f *Fleet) Heed(instances []spec.Instance) {
	f.hints = hints{
		seeks: map[spec.Address][]spec.Address{}, soughtBy: map[spec.Address][]spec.Address{},
		shunnedBy: map[spec.Address][]spec.Address{},
	}
	for i := range instances {
		in := &instances[i]
		if len(in.SameHost) > 0 {
			f.hints.seeks[in.Address] = in.SameHost
		}
		for _, a := range in.SameHost {
			f.hints.soughtBy[a] = append(f.hints.soughtBy[a], in.Address)
		}
		for _, a := range in.DifferentHost {
			if a != in.Address {
				f.hints.shunnedBy[a] = append(f.hints.shunnedBy[a], in.Address)
			}
		}
	}
}

// named reports whether others wrote something about an instance.
func (h *hints) named(a spec.Address) bool { return len(h.soughtBy[a])+len(h.shunnedBy[a]) > 0 }

// Accompanied reports whether one of the others is on host i.
func (f *Fleet) Accompanied(others []spec.Address, i int) bool {
	return slices.ContainsFunc(others, func(a spec.Address) bool { return f.On(a, i) })
}

// deserted returns who is on another host than i and wants to be with r, without any other that would do; "" when
// nobody is. Those that want to be with an instance that moves come after it.
func (f *Fleet) deserted(r *Request, i int) spec.Address {
	if r.Moves {
		return ""
	}
	for _, a := range f.hints.soughtBy[r.Instance] {
		at := f.Places(a)
		if len(at) > 0 && !slices.Contains(at, i) && !f.Accompanied(f.hints.seeks[a], at[0]) {
			return a
		}
	}
	return ""
}
