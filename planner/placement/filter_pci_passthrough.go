package placement

import (
	"slices"

	"github.com/novaplan/novaplan/spec/hardware"
)

// pciPassthrough passes hosts that have enough free PCI devices for an instance. Cells and devices are fitted together,
// so it shares its verdict with numaTopology, and the two differ in the failures that they name.
func pciPassthrough() Filter {
	return Filter{
		Name: "pci_passthrough",
		Passes: func(f *Fleet, r *Request, i int) bool {
			return r.Demand == nil || r.Demand.least[devices] == 0 || hasHardware(f, r, i) || !lacksDevices(f, r, i)
		},
		Why: describeHardwareLack,
	}
}

// lacksDevices reports whether a host lacks the devices for a request in whichever cells.
func lacksDevices(f *Fleet, r *Request, i int) bool {
	return slices.ContainsFunc([]*hardware.Needs{r.Demand.needs, r.Demand.other}, func(n *hardware.Needs) bool {
		return n.HasDevices() && f.Hosts[i].HardwareRoom(&Demand{needs: &hardware.Needs{PCI: n.PCI}}, 1) == 0
	})
}
