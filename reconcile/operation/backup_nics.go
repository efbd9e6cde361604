package operation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// inDeviceOrder returns the NICs in the order in which a domain has them, which decides their names in the guest. The
// record has them in the order of their blocks. Those that the domain lacks come last.
func inDeviceOrder(nics []state.NIC, d *hypervisor.Domain) []state.NIC {
	position := func(n state.NIC) int {
		if i := slices.Index(d.MACs, strings.ToLower(n.MAC)); i >= 0 {
			return i
		}
		return len(d.MACs)
	}
	return slices.SortedStableFunc(slices.Values(nics), func(a, b state.NIC) int {
		return cmp.Compare(position(a), position(b))
	})
}
