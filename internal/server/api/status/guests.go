package status

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

// AddGuestAddresses adds to each instance the addresses that its guest has on the instance's NICs. Interfaces that a
// guest created itself, for containers and the like, are ignored.
func AddGuestAddresses(s *wire.Status, reported map[string][]planner.GuestAddress) {
	for i := range s.Instances {
		in := &s.Instances[i]
		own := func(a planner.GuestAddress) bool {
			return slices.ContainsFunc(in.NICs, func(n wire.NIC) bool { return strings.EqualFold(n.MAC, a.MAC) })
		}
		all := slices.DeleteFunc(slices.Clone(reported[in.UUID]), func(a planner.GuestAddress) bool { return !own(a) })
		if useful := slices.DeleteFunc(slices.Clone(all), isUnroutable); len(useful) > 0 {
			all = useful
		}
		slices.SortStableFunc(all, func(a, b planner.GuestAddress) int { return a.IP.Compare(b.IP) })
		for _, a := range all {
			in.GuestAddresses = append(in.GuestAddresses,
				wire.GuestAddress{IP: a.IP.String(), MAC: a.MAC, From: a.From})
		}
	}
}

// isUnroutable reports whether an address can't be used to reach the guest from beyond its own link.
func isUnroutable(a planner.GuestAddress) bool {
	return a.IP.IsLoopback() || a.IP.IsLinkLocalUnicast() || a.IP.IsUnspecified() || a.IP.IsMulticast()
}
