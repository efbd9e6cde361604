package lang

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/spec"
)

// warnSharedAddresses warns of networks on one wire that assign the same addresses. Bridges of one name may still be
// different wires on different hosts, so it is no error.
func (ev *evaluator) warnSharedAddresses(s *spec.Spec) {
	type wire struct{ bridge, physical, libvirt string }
	type assigned struct {
		network     *spec.Network
		first, last netip.Addr
	}
	on := map[wire][]assigned{}
	for i := range s.Networks {
		n := &s.Networks[i]
		first, last, err := n.Assignable()
		if err != nil || last.Less(first) { // The network assigns no addresses.
			continue
		}
		at := wire{n.Bridge, n.PhysicalNetwork, n.LibvirtNetwork}
		for _, o := range on[at] {
			if first.Compare(o.last) <= 0 && o.first.Compare(last) <= 0 {
				ev.warnf(ev.attrRange(n.Address, "cidr"), "Addresses assigned twice", "%s and %s (%s) are on the same "+
					"wire and assign the same addresses: two guests may get one. "+
					"Give each an allocation_pool of its own.",
					n.Address, o.network.Address, fileLine(ev.attrRange(o.network.Address, "cidr")))
				break
			}
		}
		on[at] = append(on[at], assigned{n, first, last})
	}
}

// checkNetwork checks that the attributes of a network agree with each other.
func (c *checker) checkNetwork(n *spec.Network) {
	var ways []string
	for name, v := range map[string]string{
		"bridge": n.Bridge, "physical_network": n.PhysicalNetwork, "libvirt_network": n.LibvirtNetwork,
	} {
		if v != "" {
			ways = append(ways, name)
		}
	}
	if slices.Sort(ways); len(ways) != 1 {
		c.ev.errorOnce(c.block.def, "Invalid network",
			fmt.Sprintf("A network has exactly one of bridge, physical_network and libvirt_network; %s has %s.",
				n.Address, joinOrNone(ways)))
	}
	if n.CIDR == "" {
		if n.Gateway != "" {
			c.fail("gateway", "Invalid value for gateway", "A gateway needs a cidr that it is in.")
		}
		if n.PoolFirst != "" {
			c.fail("allocation_pool", "Invalid value for allocation_pool",
				"An allocation_pool needs a cidr that it is in.")
		}
		return
	}
	cidr := netip.MustParsePrefix(n.CIDR)
	if n.Gateway != "" {
		c.checkGateway(n, cidr)
	}
	if n.PoolFirst != "" {
		c.checkAllocationPool(n, cidr)
	}
}

func joinOrNone(words []string) string {
	if len(words) == 0 {
		return "none of them"
	}
	return strings.Join(words, " and ")
}

func (c *checker) checkGateway(n *spec.Network, cidr netip.Prefix) {
	gateway, err := netip.ParseAddr(n.Gateway)
	if err != nil || !cidr.Contains(gateway) {
		c.fail("gateway", "Invalid value for gateway", "%q isn't an address in %s.", n.Gateway, n.CIDR)
		return
	}
	alone := spec.Network{CIDR: n.CIDR}
	if reserved := alone.Reserved(gateway); reserved != "" && gateway.Is4() {
		// IPv6 routers do answer on the reserved address.
		c.warn("gateway", "Not a router's address", "%s is %s: guests reach nothing through it.", gateway, reserved)
	}
}

func (c *checker) checkAllocationPool(n *spec.Network, cidr netip.Prefix) {
	first, last := netip.MustParseAddr(n.PoolFirst), netip.MustParseAddr(n.PoolLast)
	for _, a := range []netip.Addr{first, last} {
		if !cidr.Contains(a) {
			c.fail("allocation_pool", "Invalid value for allocation_pool", "%s isn't in %s.", a, n.CIDR)
			return
		}
	}
	if last.Less(first) {
		c.fail("allocation_pool", "Invalid value for allocation_pool",
			"The first address comes first: %s is behind %s.", first, last)
		return
	}
	// A pool often spans the whole subnet. That is fine: reserved addresses are skipped, like the gateway.
	if from, to, err := n.Assignable(); err == nil && to.Less(from) {
		c.warn("allocation_pool", "No address to assign",
			"%s is %s, and the pool has no other: instances get no address there.", first, n.Reserved(first))
	}
}

func (c *checker) checkFixedIP(i *spec.Instance, nic *spec.NIC, ip string) {
	addr, err := netip.ParseAddr(ip)
	network := lookupElement[spec.Network](c.ev, nic.Network)
	if err != nil || network == nil {
		return
	}
	rng := c.fixedIPRange(i, nic)
	reserved := network.Reserved(addr)
	cidr, _ := netip.ParsePrefix(network.CIDR) // An invalid one, from a damaged catalog, contains nothing.
	switch {
	case network.CIDR == "":
		c.ev.errorOnce(rng, "Invalid value for fixed_ip",
			fmt.Sprintf("%s has no cidr, so that %s can't have the address %s in it.", network.Address, i.Address, ip))
	case !cidr.Contains(addr):
		c.ev.errorOnce(rng, "Invalid value for fixed_ip",
			fmt.Sprintf("%s of %s isn't in %s of %s.", ip, i.Address, network.CIDR, network.Address))
	case ip == network.Gateway:
		c.ev.errorOnce(rng, "Invalid value for fixed_ip",
			fmt.Sprintf("%s of %s is the gateway of %s.", ip, i.Address, network.Address))
	case reserved != "": // The planner refuses the address unless the guest already has it.
		c.ev.warnOnce(rng, "Not an address for guests",
			fmt.Sprintf("%s of %s is %s. A guest that has it keeps it, and no other gets it.", ip, i.Address, reserved))
	}
}

// interfaceNameProblem explains why Linux rejects name for a network interface, or returns "" if it is valid. See
// dev_valid_name in net/core/dev.c.
func interfaceNameProblem(name string) string {
	const limit = 15
	switch {
	case name == "" || name == "." || name == "..":
		return fmt.Sprintf("%q can't be the name of a bridge.", name)
	case len(name) > limit:
		return fmt.Sprintf("Linux calls no bridge %q: a name has at most %d characters, this has %d.",
			name, limit, len(name))
	case strings.ContainsAny(name, "/:") || strings.ContainsFunc(name, unicode.IsSpace):
		return fmt.Sprintf("Linux calls no bridge %q: a name has no slash, colon or space.", name)
	}
	return ""
}

func checkBridge(a *arg, n *spec.Network) {
	if reason := interfaceNameProblem(n.Bridge); reason != "" && n.Bridge != "" { // An empty name counts as omitted.
		a.invalid("%s", reason)
	}
}

func checkBridgeMappings(a *arg, h *spec.Host) {
	for _, physical := range sortedKeys(h.BridgeMappings) {
		if reason := interfaceNameProblem(h.BridgeMappings[physical]); reason != "" {
			a.invalid("%s: %s", physical, reason)
			return
		}
	}
}

// bareAddressHint suggests the bare address if s has a prefix length, and returns "" otherwise.
func bareAddressHint(s string) string {
	if p, err := netip.ParsePrefix(s); err == nil {
		return fmt.Sprintf(" Write %q: the length is the network's.", p.Addr())
	}
	return ""
}
