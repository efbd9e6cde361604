package firstspec

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// plug is an interface's connection, as arguments of a network block.
type plug struct {
	argument string // "bridge", "libvirt_network" or "macvtap"
	source   string
	ovs      bool   // the bridge is Open vSwitch's
	mode     string // of a macvtap
}

// plugOf returns the plug of an interface, or false if no network block can express it.
func plugOf(nic hypervisor.FoundNIC) (plug, bool) {
	switch {
	case nic.Source == "":
	case nic.Type == "network" && !nic.OVS && nic.VLAN == 0:
		return plug{argument: "libvirt_network", source: nic.Source}, true
	case nic.Type == "bridge" && (nic.OVS || nic.VLAN == 0):
		return plug{argument: "bridge", source: nic.Source, ovs: nic.OVS}, true
	case nic.Type == "direct" && nic.VLAN == 0 && slices.Contains(spec.MacvtapModes, nic.Mode):
		return plug{argument: "macvtap", source: nic.Source, mode: nic.Mode}, true
	}
	return plug{}, false
}

func (p plug) has(nic hypervisor.FoundNIC) bool {
	at, _ := plugOf(nic)
	return at == p
}

// listedPlug returns the plug of something that a host has listed.
func listedPlug(n hypervisor.Network) plug {
	if n.Kind == hypervisor.NetworkLibvirt {
		return plug{argument: "libvirt_network", source: n.Name}
	}
	return plug{argument: "bridge", source: n.Name}
}

// fits reports whether a network block means this plug on a host.
func (p plug) fits(n *spec.Network, h *spec.Host) bool {
	switch p.argument {
	case "libvirt_network":
		return n.LibvirtNetwork == p.source
	case "macvtap":
		return n.Macvtap == p.source && n.Mode() == p.mode
	}
	return n.OpenVSwitch == p.ovs &&
		(n.Bridge == p.source || n.PhysicalNetwork != "" && h.BridgeMappings[n.PhysicalNetwork] == p.source)
}

// hostsWith returns the hosts that list a plug, or have a guest on it. If started is set, it must be usable there.
func (w *writer) hostsWith(p plug, started bool) (hosts []*discover.Host) {
	for _, h := range w.fleet.Hosts {
		listed := slices.ContainsFunc(h.Networks.Networks, func(n hypervisor.Network) bool {
			return listedPlug(n) == p && (n.Active || !started)
		})
		if listed || slices.ContainsFunc(h.Guests, func(g *discover.Guest) bool {
			return (g.Domain.Power.Active() || !started) && slices.ContainsFunc(g.Found.NICs, p.has)
		}) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// network returns the network block for a plug on a host, and writes it if there is none.
func (w *writer) network(p plug, h *discover.Host) *spec.Network {
	for i := range w.spec.Networks {
		if n := &w.spec.Networks[i]; p.fits(n, w.hostOf(h)) {
			return n
		}
	}
	n := spec.Network{Address: w.labels.take("network", p.source), OpenVSwitch: p.ovs, MacvtapMode: p.mode}
	body := p.argument + " = " + quote(p.source)
	switch {
	case p.argument == "libvirt_network":
		n.LibvirtNetwork = p.source
	case p.argument == "macvtap":
		n.Macvtap, body = p.source, "\n"+body+"\nmacvtap_mode = "+quote(p.mode)+"\n"
	case p.ovs:
		n.Bridge, body = p.source, "\n"+body+"\nopenvswitch = true\n"
	default:
		n.Bridge = p.source
	}
	if w.networks.Len() == 0 {
		w.networks.comment("Without a cidr, novaplan assigns no addresses: guests keep theirs, and new ones use DHCP.")
	}
	w.networks.linef("%s %s }%s", header(n.Address), body, remark("on "+w.hostList(w.hostsWith(p, false))))
	w.spec.Networks = append(w.spec.Networks, n)
	return &w.spec.Networks[len(w.spec.Networks)-1]
}

// privateBridge matches the bridges that libvirt and container engines make for themselves.
var privateBridge = lazy.Regexp(`^(virbr|docker|podman|cni|lx[cd]br|incusbr|br-[0-9a-f]{12}$)`)

// writeCommonNetworks writes the networks that no guest is on, if every host has them.
func (w *writer) writeCommonNetworks() {
	first := w.fleet.Hosts[0]
	for _, n := range first.Networks.Networks {
		private := n.Kind == hypervisor.NetworkBridge && privateBridge().MatchString(n.Name)
		if p := listedPlug(n); !private && len(w.hostsWith(p, true)) == len(w.fleet.Hosts) {
			w.network(p, first)
		}
	}
	nat := plug{argument: "libvirt_network", source: "default"}
	if len(w.spec.Networks) == 0 && len(w.hostsWith(nat, false)) > 0 {
		w.network(nat, first) // Debian doesn't start it, and doctor says how.
	}
}

// nicBlocks returns the nic blocks of a guest, and a comment for each interface that has none.
func (w *writer) nicBlocks(g *discover.Guest, instance spec.Address) (lines []string) {
	for _, nic := range g.Found.NICs {
		if n := w.networkOfPort(g, nic); n != nil || w.isLoosePort(g, nic) {
			lines = append(lines, w.novaNIC(g, nic, n))
			continue
		}
		p, expressible := plugOf(nic)
		at := slices.Index(g.Domain.MACs, nic.MAC)
		if !expressible || at < 0 || at >= len(g.Domain.Plugs) || g.Domain.Plugs[at].Source != nic.Source {
			lines = append(lines, remark(fmt.Sprintf("%s (%s) stays as it is.", nic.MAC, describeNIC(nic))))
			continue
		}
		n := w.network(p, g.Host)
		warning := fmt.Sprintf("%s is on %s, whose addresses novaplan assigns. Write the guest's address as "+
			"fixed_ip, or a new instance may get it.", instance, n.Address)
		isKnown := slices.ContainsFunc(novaOf(g).Addresses[nic.MAC], func(ip string) bool { return isIn(n.CIDR, ip) })
		if n.CIDR != "" && !isKnown && !slices.Contains(w.Warnings, warning) {
			w.Warnings = append(w.Warnings, warning)
		}
		if g.Found.Nova != nil {
			lines = append(lines, w.novaNIC(g, nic, n))
			continue
		}
		network, twins := hcltext.Reference(n.Address), 0
		for _, other := range g.Domain.Plugs {
			if other.Source == nic.Source {
				twins++
			}
		}
		if nic.VLAN != 0 {
			lines = append(lines,
				fmt.Sprintf("nic {\nnetwork = %s\nmac = %s\nvlan = %d\n}", network, quote(nic.MAC), nic.VLAN))
		} else if twins > 1 {
			lines = append(lines, fmt.Sprintf("nic {\nnetwork = %s\nmac = %s\n}", network, quote(nic.MAC)))
		} else {
			lines = append(lines, fmt.Sprintf("nic { network = %s }%s", network, remark(nic.MAC)))
		}
	}
	return lines
}

func describeNIC(nic hypervisor.FoundNIC) string {
	if nic.Source == "" {
		return "type " + nic.Type
	}
	return "type " + nic.Type + " on " + nic.Source
}

// lonelyNetworks returns an obstacle for each of a guest's networks that no other host has.
func (w *writer) lonelyNetworks(g *discover.Guest) (obstacles []hypervisor.Obstacle) {
	for _, nic := range g.Found.NICs {
		p, ok := plugOf(nic)
		unsure := p.argument != "libvirt_network" && (p.ovs || p.mode != "" || w.isMapped(p, g.Host) ||
			slices.ContainsFunc(w.fleet.Hosts, func(h *discover.Host) bool { return h.Networks.UnlistedBridges }))
		ok = ok && w.networkOfPort(g, nic) == nil && !w.isLoosePort(g, nic)
		if ok && !unsure && len(w.fleet.Hosts) > 1 && len(w.hostsWith(p, false)) == 1 {
			cure := "make it there"
			if nic.Neutron { // An empty bridge of that name would lead nowhere.
				cure = "give that network a bridge of your own, which reaches its subnet on all hosts"
			}
			obstacles = append(obstacles, hypervisor.Obstacle{
				Prevents: hypervisor.CanMove, Why: "no other host has the network " + p.source, Cure: cure,
			})
		}
	}
	return obstacles
}

// isMapped reports whether a bridge belongs to a physical network, for which other hosts may have other bridges.
func (w *writer) isMapped(p plug, h *discover.Host) bool {
	return slices.ContainsFunc(w.spec.Networks, func(n spec.Network) bool {
		return n.PhysicalNetwork != "" && p.fits(&n, w.hostOf(h))
	})
}
