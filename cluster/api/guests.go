package api

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

// Guests is implemented by planners that can ask guests which addresses they have, by the UUIDs of their instances.
type Guests interface {
	GuestAddresses(ctx context.Context) map[string][]planner.GuestAddress
}

// askGuests asks while something else is done. The returned function waits for the answers, and may be called again.
func (h *Handler) askGuests(ctx context.Context) (answers func() map[string][]planner.GuestAddress) {
	guests, ok := h.Planner.(Guests)
	if !ok {
		return func() map[string][]planner.GuestAddress { return nil }
	}
	told := make(chan map[string][]planner.GuestAddress, 1)
	go func() { told <- guests.GuestAddresses(ctx) }()
	return sync.OnceValue(func() map[string][]planner.GuestAddress { return <-told })
}

// addGuestAddresses adds to each instance the addresses that its guest has on the instance's own NICs. What guests made
// themselves, for their containers and the like, is theirs.
func addGuestAddresses(s *wire.Status, told map[string][]planner.GuestAddress) {
	for i := range s.Instances {
		in := &s.Instances[i]
		own := func(a planner.GuestAddress) bool {
			return slices.ContainsFunc(in.NICs, func(n wire.NIC) bool { return strings.EqualFold(n.MAC, a.MAC) })
		}
		all := slices.DeleteFunc(slices.Clone(told[in.UUID]), func(a planner.GuestAddress) bool { return !own(a) })
		if useful := slices.DeleteFunc(slices.Clone(all), local); len(useful) > 0 {
			all = useful
		}
		slices.SortStableFunc(all, func(a, b planner.GuestAddress) int { return a.IP.Compare(b.IP) })
		for _, a := range all {
			in.GuestAddresses = append(in.GuestAddresses,
				wire.GuestAddress{IP: a.IP.String(), MAC: a.MAC, From: a.From})
		}
	}
}

// local reports whether nobody else can reach a guest by an address, or only its neighbours.
func local(a planner.GuestAddress) bool {
	return a.IP.IsLoopback() || a.IP.IsLinkLocalUnicast() || a.IP.IsUnspecified() || a.IP.IsMulticast()
}
