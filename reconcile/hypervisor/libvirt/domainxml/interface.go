package domainxml

import (
	"cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// virtualPortOVS is the type of <virtualport> that puts an interface on a bridge of Open vSwitch.
const virtualPortOVS = "openvswitch"

// interfaceElement returns the element for a NIC of a domain.
func interfaceElement(nic hypervisor.NIC, def hypervisor.Definition) netIface {
	p := imageProperties(def.Properties)
	out := netIface{
		Type:   ifaceType(nic.Kind),
		MAC:    address{Address: nic.MAC},
		Source: sourceElement(nic),
		Limits: bandwidthElement(def.Tuning),
		Model:  typed{Type: cmp.Or(nic.Model, p.getOr("hw_vif_model", ""), "virtio")},
	}
	out.Driver = p.queues(out.Model.Type, def.VCPUs)
	if nic.Kind == hypervisor.NetworkOVS {
		out.Port = &typed{Type: virtualPortOVS}
	}
	if nic.GuestMulticast {
		out.Trust = "yes"
	}
	if nic.VLAN > 0 {
		out.VLAN = &vlan{Tag: vlanTag{ID: nic.VLAN}}
	}
	if nic.MTU > 0 && nic.Kind != hypervisor.NetworkMacvtap { // A macvtap has its device's, and libvirt refuses one.
		out.MTU = &mtu{Size: nic.MTU}
	}
	if nic.Link == hypervisor.LinkDown {
		out.Link = &linkState{nic.Link}
	}
	if nic.Filter != nil {
		out.Filter = &filterRef{Filter: FilterName(def.UUID, nic.MAC)}
	}
	return out
}

// ifaceType returns libvirt's interface type for a kind of network, or "" if the kind is unknown.
func ifaceType(kind hypervisor.NetworkKind) string {
	switch kind {
	case hypervisor.NetworkBridge, hypervisor.NetworkOVS:
		return "bridge"
	case hypervisor.NetworkMacvtap:
		return "direct"
	case hypervisor.NetworkLibvirt:
		return "network"
	}
	return ""
}

func sourceElement(nic hypervisor.NIC) ifaceSource {
	switch ifaceType(nic.Kind) {
	case "bridge":
		return ifaceSource{Bridge: nic.Source}
	case "direct":
		return ifaceSource{Dev: nic.Source, Mode: nic.Mode}
	}
	return ifaceSource{Network: nic.Source}
}

// sourceTag is sourceElement as text.
func sourceTag(nic hypervisor.NIC) string {
	if nic.Kind == hypervisor.NetworkMacvtap {
		return `<source dev="` + escape(nic.Source) + `" mode="` + escape(nic.Mode) + `"/>`
	}
	return `<source ` + ifaceType(nic.Kind) + `="` + escape(nic.Source) + `"/>` // The attribute is named as the type.
}

// decodeNICSource returns what an interface is connected to. The network comes first, because the live XML of an
// interface on a libvirt network also has the type and the bridge or device that the network has chosen.
func decodeNICSource(kind string, source ifaceSource, port typed) hypervisor.NICSource {
	switch {
	case kind == "network" || source.Network != "":
		return hypervisor.NICSource{Kind: hypervisor.NetworkLibvirt, Source: source.Network}
	case kind == "bridge" && port.Type == virtualPortOVS:
		return hypervisor.NICSource{Kind: hypervisor.NetworkOVS, Source: source.Bridge}
	case kind == "bridge":
		return hypervisor.NICSource{Kind: hypervisor.NetworkBridge, Source: source.Bridge}
	case kind == "direct":
		return hypervisor.NICSource{Kind: hypervisor.NetworkMacvtap, Source: source.Dev, Mode: source.Mode}
	}
	return hypervisor.NICSource{}
}
