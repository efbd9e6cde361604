package input

import (
	"maps"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// Holds is the set of instances, volumes and hosts about which the plan decides nothing. It is immutable.
type Holds struct {
	given  *Given
	listed map[spec.Address]bool
}

// NewHolds returns the holds that the options ask for.
func NewHolds(given *Given) Holds {
	o := &given.Options
	listed := make(map[spec.Address]bool, len(o.Hold))
	for _, a := range o.Hold {
		listed[a] = true
	}
	// Excluded instances are held too, so that no edit of their host, network or group reaches them.
	if len(o.Exclude) > 0 && !o.Destroy && !o.EditsOnly {
		excluded := refs.Select(o.Exclude)
		for _, in := range given.State.Instances.All() {
			if excluded.HasAny([]spec.Address{in.Address}) {
				listed[in.Address] = true
			}
		}
	}
	return Holds{given, listed}
}

// With returns the holds extended by more addresses.
func (h Holds) With(more []spec.Address) Holds {
	if len(more) > 0 {
		h.listed = maps.Clone(h.listed)
	}
	for _, a := range more {
		h.listed[a] = true
	}
	return h
}

// Has reports whether an address is on hold. A plan for one-off commands holds every instance that they do not name.
// What belongs to other stacks is held too, except their guests on hosts that must be emptied.
func (h Holds) Has(a spec.Address) bool {
	if len(h.given.Options.Asks) > 0 && a.Kind() == "instance" && h.given.AskFor(a) == nil {
		return true
	}
	return h.Lists(a) || !h.given.Owns(a) && a.Kind() != "host" && !h.given.Evicts(a)
}

// Lists reports whether an address was put on hold explicitly.
func (h Holds) Lists(a spec.Address) bool { return h.listed[a] }
