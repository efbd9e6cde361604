package domainxml

import "github.com/novaplan/novaplan/reconcile/hypervisor"

// restrictServices keeps a guest from configuring its neighbours. It drops in ebtables, which needs no setting of the
// host's kernel. A closed NIC that may serve gets the rules for that.
func (f *networkFilter) restrictServices(filter *hypervisor.Filter) {
	for _, dhcp := range []struct{ ip, udp, server, client string }{
		{"ip", "udp", "67", "68"}, {"ipv6", "udp-ipv6", "547", "546"},
	} {
		if !filter.DHCPServer { // Clients take an answer from any port, and relays take one at the servers' port.
			f.add("drop", "out", priorityServices, dhcp.ip, "protocol", "udp", "dstportstart", dhcp.client)
			f.add("drop", "out", priorityServices, dhcp.ip, "protocol", "udp", "srcportstart", dhcp.server)
		} else if filter.Closed {
			f.add("accept", "in", priorityNetwork, dhcp.udp, "dstportstart", dhcp.server)
			f.add("accept", "out", priorityNetwork, dhcp.udp, "srcportstart", dhcp.server, "dstportstart", dhcp.client)
		}
	}
	const solicitation, advertisement, redirect = "133", "134", "137"
	for _, t := range []string{advertisement, redirect} {
		if !filter.Router {
			f.add("drop", "out", priorityServices, "ipv6", "protocol", "icmpv6", "type", t)
		} else if filter.Closed {
			f.add("accept", "out", priorityNetwork, "icmpv6", "type", t).StateMatch = "false"
		}
	}
	if filter.Router && filter.Closed {
		f.add("accept", "in", priorityNetwork, "icmpv6", "type", solicitation).StateMatch = "false"
	}
}

// restrictEthertypes drops the frames in which a packet could hide from the other rules, such as behind a VLAN tag or
// an LLC header. A closed NIC drops them anyway.
func (f *networkFilter) restrictEthertypes(filter *hypervisor.Filter) {
	if filter.Closed {
		return
	}
	if filter.VLANTags != filter.NonIP {
		action := "drop"
		if filter.VLANTags {
			action = "accept"
		}
		for _, tag := range []string{"0x8100", "0x88a8", "0x9100"} {
			f.add(action, "out", priorityIP, "mac", "protocolid", tag)
		}
	}
	if !filter.NonIP {
		for _, protocol := range []string{"arp", "rarp", "ip", "ipv6"} { // QEMU announces a migrated guest by RARP.
			f.add("accept", "out", priorityIP, protocol)
		}
		f.Rules = append(f.Rules, filterRule{Action: "drop", Direction: "out", Priority: priorityOther})
	}
}
