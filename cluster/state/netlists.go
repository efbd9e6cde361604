package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// A network is what is plugged into it, whatever the number of its block in a list. So the NICs of the record follow
// when such a list is edited.

// NetworkNames returns the networks of lists that another spec has at other addresses, by their old ones.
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

// nicsNow returns the NICs of an instance in the networks that they are in, as the spec calls these. Where the instance
// names a network as before that is another one by now, it goes along.
func (t *transition) nicsNow(have []NIC, want *spec.Instance) []NIC {
	if t.Level < LevelContent || t.replaced == nil {
		return have
	}
	next := have
	for i, n := range have {
		to := t.netNames[n.Network]
		if wanted := wantedNetwork(want, n.Name); wanted != "" && !want.Ignores("nic") {
			was, is := t.replaced.Index.Networks[n.Network], t.Desired.Index.Networks[wanted]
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

// wantedNetwork returns what the NIC of that name is to be plugged into, "" when there is none.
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
