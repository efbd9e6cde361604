package fleet

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Select returns the ordinals of the hosts that names stand for, in order, and an error for each name that stands for
// none. A name is that of a host or else of a zone, or the address of a host, a block of hosts or a zone.
func Select(s *spec.Spec, names []spec.Address) (ordinals []int, mistakes []plan.Message) {
	for _, name := range names {
		zone, before := name, len(ordinals)
		if at := slices.IndexFunc(s.Zones, func(z spec.Zone) bool { return z.Name == string(name) }); at >= 0 &&
			!slices.ContainsFunc(s.Hosts, func(h spec.Host) bool { return h.Name == string(name) }) {
			zone = s.Zones[at].Address
		}
		var known []string
		for i := range s.Hosts {
			h := &s.Hosts[i]
			if h.Name == string(name) || h.Address == name || h.Address.Block() == name || h.Zone == zone && zone != "" {
				ordinals = append(ordinals, i)
			}
			known = append(known, h.Name)
		}
		if len(ordinals) == before {
			mistakes = append(mistakes, plan.Message{Code: plan.CodeNoHost, Blocks: true,
				Summary: fmt.Sprintf("there is no host %.100q, and no zone of that name with hosts", name),
				Detail:  []string{"The hosts are " + phrase.List(known, phrase.MaxNames) + "."}})
		}
	}
	slices.Sort(ordinals)
	return slices.Compact(ordinals), mistakes
}
