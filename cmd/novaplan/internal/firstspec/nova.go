package firstspec

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// novaOf returns what OpenStack Nova has noted of a guest, or the zero value.
func novaOf(g *discover.Guest) hypervisor.NovaServer {
	if g.Found.Nova == nil {
		return hypervisor.NovaServer{}
	}
	return *g.Found.Nova
}

// labelOf returns the label that a guest gets unless another has it.
func labelOf(g *discover.Guest) string { return slug(cmp.Or(novaOf(g).Name, g.Domain.Name), "vm") }

// warnOfNova says once what Nova's guests leave behind.
func (w *writer) warnOfNova(guests []*discover.Guest) {
	if slices.ContainsFunc(guests, func(g *discover.Guest) bool { return g.Found.Nova != nil }) {
		w.Warnings = append(w.Warnings, spec.NotCarriedFromNova()...)
		w.instances.comment("Guests of " + spec.Nova + " follow. " + strings.Join(spec.NotCarriedFromNova(), " "))
		w.instances.linef("")
	}
}

// writeNovaMetadata keeps Nova's names, which the domain loses in its first move.
func writeNovaMetadata(t *text, g *discover.Guest) {
	server, lines := novaOf(g), ""
	for _, pair := range [][2]string{
		{spec.NovaName, server.Name}, {spec.NovaProject, server.Project},
		{spec.NovaProjectID, server.ProjectID}, {spec.NovaFlavor, server.Flavor},
	} {
		if pair[1] != "" {
			lines += pair[0] + " = " + quote(pair[1]) + "\n"
		}
	}
	if lines != "" {
		t.linef("metadata = {\n%s}", lines)
	}
}

// novaFlavorName returns the name of a guest's flavor in Nova, unless a flavor of another size has that.
func (w *writer) novaFlavorName(g *discover.Guest) string {
	name := novaOf(g).Flavor
	if slices.ContainsFunc(w.spec.Flavors, func(f spec.Flavor) bool { return f.Name == name && !hasSize(f, sizeOf(g)) }) {
		return ""
	}
	return name
}

// Subnet is a bridge of all hosts, with the addresses that its guests have.
type Subnet struct {
	Bridge string
	CIDR   netip.Prefix
}

// writeSubnets writes the networks that the user has named.
func (w *writer) writeSubnets(subnets []Subnet) {
	for _, s := range subnets {
		n := spec.Network{Address: w.labels.take("network", s.Bridge), Bridge: s.Bridge, CIDR: s.CIDR.String()}
		w.spec.Networks = append(w.spec.Networks, n)
		w.networks.comment("From -network. Add its gateway, dns and allocation_pool before new guests or DHCP need them.")
		w.networks.linef("%s\nbridge = %s\ncidr = %s\n}\n", header(n.Address), quote(n.Bridge), quote(n.CIDR))
	}
}

func isIn(cidr, address string) bool {
	prefix, _ := netip.ParsePrefix(cidr)
	addr, _ := netip.ParseAddr(address)
	return prefix.Contains(addr)
}

// networkOfPort returns the only network whose subnets have an address of one of Neutron's ports, or nil.
func (w *writer) networkOfPort(g *discover.Guest, nic hypervisor.FoundNIC) (only *spec.Network) {
	for i := range w.spec.Networks {
		n := &w.spec.Networks[i]
		if nic.Neutron && slices.ContainsFunc(novaOf(g).Addresses[nic.MAC], func(address string) bool {
			return isIn(n.CIDR, address) || isIn(n.IPv6CIDR, address)
		}) {
			if only != nil {
				return nil
			}
			only = n
		}
	}
	return only
}

// isLoosePort reports whether no network is known for an interface. Of Neutron's bridges, only those of its Linux
// bridge agent stand for a network.
func (w *writer) isLoosePort(g *discover.Guest, nic hypervisor.FoundNIC) bool {
	return nic.Neutron && !strings.HasPrefix(nic.Source, "brq") && w.networkOfPort(g, nic) == nil
}

// loosePorts returns an obstacle for each interface of a guest that isLoosePort.
func (w *writer) loosePorts(g *discover.Guest) (obstacles []hypervisor.Obstacle) {
	for _, nic := range g.Found.NICs {
		if w.isLoosePort(g, nic) {
			obstacles = append(obstacles, hypervisor.Obstacle{
				Prevents: hypervisor.CanMove, Why: "no network is known for its port of Neutron",
				Cure: "complete the nic block, or draft it again with a network whose cidr has its address",
			})
		}
	}
	return obstacles
}

// overlayMTUs returns an obstacle for each port of Neutron whose MTU suits its network's bridge on no other host.
func (w *writer) overlayMTUs(g *discover.Guest, address spec.Address) (obstacles []hypervisor.Obstacle) {
	for _, nic := range g.Found.NICs {
		n, mtu := w.networkOfPort(g, nic), g.Found.MTUs[nic.MAC]
		if n == nil || n.MTU == mtu {
			continue
		}
		var refusals []hypervisor.Obstacle
		for _, h := range w.fleet.Hosts {
			if source := portability.SourceOf(n, w.hostOf(h)); h != g.Host && !h.Networks.Suits(source, mtu) {
				o := portability.MTUObstacle(address, mtu, source.Source, h.Networks.MTUOf(source))
				o.Why = w.hostOf(h).Name + " " + o.Why
				refusals = append(refusals, o)
			}
		}
		if len(refusals) > 0 && len(refusals) == len(w.fleet.Hosts)-1 {
			obstacles = append(obstacles, refusals[0])
		}
	}
	return obstacles
}

// novaNIC returns the nic block of an interface of one of Nova's guests, as a comment if n is nil.
func (w *writer) novaNIC(g *discover.Guest, nic hypervisor.FoundNIC, n *spec.Network) string {
	var t text
	addresses := novaOf(g).Addresses[nic.MAC]
	if n == nil {
		t.comment("Neutron has wired this port (" + describeNIC(nic) + "). Name the network that takes its place:")
		t.disabled(fmt.Sprintf("nic {\nnetwork = network.NAME\nmac = %s\n%s}\n", quote(nic.MAC), addressLines(addresses)))
		return strings.TrimSpace(t.String())
	}
	t.linef("nic {\nnetwork = %s\nmac = %s", hcltext.Reference(n.Address), quote(nic.MAC))
	if nic.VLAN != 0 && !nic.Neutron {
		t.linef("vlan = %d", nic.VLAN)
	}
	var inside []string
	for _, address := range addresses {
		if isIn(n.CIDR, address) || isIn(n.IPv6CIDR, address) {
			inside = append(inside, address)
		} else {
			t.comment("Its address " + address + " can be written here once the network has a subnet for it.")
		}
	}
	warning := fmt.Sprintf("%s is on a bridge that Neutron has made, which is gone when a host restarts. "+
		"Give it a bridge of your own.", n.Address)
	if nic.Neutron && n.Bridge == nic.Source && n.Bridge != "" && !slices.Contains(w.Warnings, warning) {
		w.Warnings = append(w.Warnings, warning)
	}
	return t.String() + addressLines(inside) + "}"
}

// addressLines returns the arguments of a nic block for some addresses.
func addressLines(addresses []string) (lines string) {
	var extra []string
	for _, address := range addresses {
		argument := "fixed_ip = "
		if strings.Contains(address, ":") {
			argument = "fixed_ipv6 = "
		}
		if strings.Contains(lines, argument) {
			extra = append(extra, quote(address))
		} else {
			lines += argument + quote(address) + "\n"
		}
	}
	if len(extra) > 0 {
		lines += "extra_ips = [" + strings.Join(extra, ", ") + "]\n"
	}
	return lines
}
