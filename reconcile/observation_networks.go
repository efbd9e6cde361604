package reconcile

import (
	"cmp"
	"weak"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// networkSimulator is implemented by the simulated driver, whose hosts get whichever bridges and networks a spec asks
// for.
type networkSimulator interface {
	AddNetworks(of any, networks func() []hypervisor.Network)
}

// simulateNetworks gives simulated hosts the networks of the applied spec and of desired.
func (c *Controller) simulateNetworks(desired *spec.Spec) {
	w, ok := c.driver.(networkSimulator)
	if !ok {
		return
	}
	for _, s := range []*spec.Spec{c.specOrCurrent(nil), desired} {
		if s != nil {
			// The driver remembers the key, which must not keep a whole proposal in memory.
			w.AddNetworks(weak.Make(s), func() []hypervisor.Network { return NetworksOf(s) })
		}
	}
}

// NetworksOf lists the bridges, libvirt networks and devices that a spec uses. The list may have duplicates.
func NetworksOf(s *spec.Spec) []hypervisor.Network {
	var all []hypervisor.Network
	add := func(kind hypervisor.NetworkKind, name string) {
		if name != "" {
			all = append(all, hypervisor.Network{Kind: kind, Name: name, Active: true})
		}
	}
	for i := range s.Networks {
		n := &s.Networks[i]
		add(hypervisor.NetworkBridge, n.Bridge)
		add(hypervisor.NetworkLibvirt, n.LibvirtNetwork)
		add(hypervisor.NetworkMacvtap, n.Macvtap)
		for j := 0; n.OpenVSwitch && j < len(s.Hosts); j++ {
			add(hypervisor.NetworkOVS, cmp.Or(n.Bridge, s.Hosts[j].BridgeMappings[n.PhysicalNetwork]))
		}
	}
	for i := range s.Hosts {
		for _, bridge := range s.Hosts[i].BridgeMappings {
			add(hypervisor.NetworkBridge, bridge)
		}
	}
	return all
}
