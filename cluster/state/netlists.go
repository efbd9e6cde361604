package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// A network is identified by spec.Network.SameNet, not by its index in a list. Recorded NICs therefore follow their
// network when the list is edited.

// NetworkNames maps the old addresses of networks in lists to their new ones, where the two specs differ.
func NetworkNames(was, is *spec.Spec) map[spec.Address]spec.Address {
	now := map[spec.Address]*spec.Network{}
	for i := range is.Networks {
		now[is.Networks[i].Address] = &is.Networks[i]
	}
	before := map[spec.Address]*spec.Network{}
	var left []*spec.Network
	for i := range was.Networks {
		n := &was.Networks[i]
		before[n.Address] = n
		if same := now[n.Address]; n.Address.Block() != n.Address && (same == nil || !same.SameNet(n)) {
			left = append(left, n)
		}
	}
	var names map[spec.Address]spec.Address
	for _, old := range left {
		to := slices.IndexFunc(is.Networks, func(n spec.Network) bool {
			stayed := before[n.Address] != nil && before[n.Address].SameNet(&n)
			return n.Address.Block() == old.Address.Block() && n.SameNet(old) && !stayed
		})
		if to >= 0 {
			if names == nil {
				names = map[spec.Address]spec.Address{}
			}
			names[old.Address] = is.Networks[to].Address
		}
	}
	return names
}

// updatedNICs returns an instance's NICs with their networks renamed as in the new spec. A NIC for which the spec still
// gives the old address keeps it, even if that is now a different network.
func (t *transition) updatedNICs(have []NIC, want *spec.Instance) []NIC {
	if t.Level < levelContent || t.previousSpec == nil {
		return have
	}
	next := have
	for i, n := range have {
		to := t.networkRenames[n.Network]
		if wanted := wantedNetwork(want, n.Name); wanted != "" && !want.Ignores("nic") {
			was, is := t.previousSpec.Index.Networks[n.Network], t.Desired.Index.Networks[wanted]
			if wanted == n.Network {
				continue
			}
			if was != nil && is != nil && is.SameNet(was) {
				to = wanted
			}
		}
		if to == "" {
			continue
		}
		if &next[0] == &have[0] {
			next = slices.Clone(have)
		}
		next[i].Network = to
	}
	return next
}

// wantedNetwork returns the network that the spec gives the named NIC, or "" if there is no such NIC.
func wantedNetwork(in *spec.Instance, name string) spec.Address {
	if in == nil {
		return ""
	}
	for i, n := range in.NICs {
		if n.Name == name || n.Name == "" && fmt.Sprint("nic", i) == name {
			return n.Network
		}
	}
	return ""
}
