package lang

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// warnSharedAddresses warns of networks on one wire that assign the same addresses. Bridges of one name may still be
// different wires on different hosts, so it is no error.
func (ev *evaluator) warnSharedAddresses(s *spec.Spec) {
	type wire struct{ bridge, physical, libvirt, device string }
	type assigned struct {
		network     *spec.Network
		first, last netip.Addr
	}
	on := map[wire][]assigned{}
	var subnets []*spec.Network
	for i := range s.Networks {
		subnets = append(subnets, &s.Networks[i], s.Networks[i].IPv6())
	}
	for _, n := range subnets {
		first, last, err := n.Assignable()
		if err != nil || last.Less(first) || n.Isolated || n.SegmentationID != 0 { // It competes for no addresses.
			continue
		}
		at := wire{n.Bridge, n.PhysicalNetwork, n.LibvirtNetwork, n.Macvtap}
		for _, o := range on[at] {
			if first.Compare(o.last) <= 0 && o.first.Compare(last) <= 0 {
				ev.warnf(ev.attrRange(n.Address, "cidr"), "Addresses assigned twice", "%s and %s (%s) are on the same "+
					"wire and assign the same addresses: what one gives out, the other lacks. "+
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
		"macvtap": n.Macvtap,
	} {
		if v != "" {
			ways = append(ways, name)
		}
	}
	if slices.Sort(ways); len(ways) != 1 {
		c.ev.errorOnce(c.block.def, "Invalid network", fmt.Sprintf(
			"A network has exactly one of bridge, physical_network, libvirt_network and macvtap; %s has %s.",
			n.Address, joinOrNone(ways)))
	}
	if n.OpenVSwitch && n.Bridge == "" && n.PhysicalNetwork == "" && n.LibvirtNetwork == "" {
		c.fail("openvswitch", "Invalid value for openvswitch",
			"openvswitch goes with bridge, physical_network or libvirt_network.")
	}
	if n.SegmentationID != 0 && n.PhysicalNetwork == "" {
		c.fail("segmentation_id", "Invalid value for segmentation_id", "segmentation_id goes with physical_network.")
	}
	if n.MacvtapMode != "" && n.Macvtap == "" {
		c.fail("macvtap_mode", "Invalid value for macvtap_mode", "macvtap_mode goes with macvtap.")
	}
	if n.IPv6CIDR != "" && strings.Contains(n.CIDR, ":") {
		c.fail("cidr", "Invalid value for cidr", "Beside ipv6_cidr, cidr is the IPv4 subnet; this is %s.", n.CIDR)
		return
	}
	c.checkSubnet(n, "")
	c.checkSubnet(n.IPv6(), "ipv6_")
	for _, r := range n.Routes {
		c.checkRoute(n, r)
	}
}

// checkSubnet checks the cidr, gateway and allocation_pool of n, whose attributes are written with a prefix.
func (c *checker) checkSubnet(n *spec.Network, prefix string) {
	gateway, pool := prefix+"gateway", prefix+"allocation_pool"
	if n.CIDR == "" {
		if n.Gateway != "" {
			c.fail(gateway, "Invalid value for "+gateway, "A gateway needs %s that it is in.",
				withArticle(prefix+"cidr"))
		}
		if n.PoolFirst != "" {
			c.fail(pool, "Invalid value for "+pool, "An %s needs %s that it is in.", pool, withArticle(prefix+"cidr"))
		}
		return
	}
	if n.Gateway != "" {
		c.checkGateway(n, gateway)
	}
	if n.PoolFirst != "" {
		c.checkAllocationPool(n, pool)
	}
}

// reachesRouter reports whether guests in the cidr of n can use a router. If not, hint may say what to write.
func reachesRouter(n *spec.Network, ip string) (ok bool, hint string) {
	subnet, _ := netip.ParsePrefix(n.CIDR)
	switch a, err := netip.ParseAddr(ip); {
	case err != nil:
		return false, bareAddressHint(ip)
	case subnet.Contains(a):
		return true, ""
	case a.Is4() != subnet.Addr().Is4() || a.Is4In6() || a.Zone() != "",
		!a.IsGlobalUnicast() && !a.IsLinkLocalUnicast():
		return false, ""
	case spec.NeedsOnLink(subnet, a) && !n.OnLink && !subnet.IsSingleIP():
		return false, " If the router is on the guests' link all the same, write on_link = true."
	}
	return true, ""
}

func joinOrNone(words []string) string {
	if len(words) == 0 {
		return "none of them"
	}
	return strings.Join(words, " and ")
}

func (c *checker) checkGateway(n *spec.Network, field string) {
	if ok, hint := reachesRouter(n, n.Gateway); !ok {
		c.fail(field, "Invalid value for "+field, "%q isn't an address in %s.%s", n.Gateway, n.CIDR, hint)
		return
	}
	gateway, alone := netip.MustParseAddr(n.Gateway), spec.Network{CIDR: n.CIDR}
	if reserved := alone.Reserved(gateway); reserved != "" && gateway.Is4() {
		// IPv6 routers do answer on the reserved address.
		c.warn(field, "Not a router's address", "%s is %s: guests reach nothing through it.", gateway, reserved)
	}
}

func (c *checker) checkAllocationPool(n *spec.Network, field string) {
	first, last := netip.MustParseAddr(n.PoolFirst), netip.MustParseAddr(n.PoolLast)
	for _, a := range []netip.Addr{first, last} {
		if !n.Contains(a.String()) {
			c.fail(field, "Invalid value for "+field, "%s isn't in %s.", a, n.CIDR)
			return
		}
	}
	if last.Less(first) {
		c.fail(field, "Invalid value for "+field, "The first address comes first: %s is behind %s.", first, last)
		return
	}
	// A pool often spans the whole subnet. That is fine: reserved addresses are skipped, like the gateway.
	if from, to, err := n.Assignable(); err == nil && to.Less(from) {
		c.warn(field, "No address to assign",
			"%s is %s, and the pool has no other: instances get no address there.", first, n.Reserved(first))
	}
}

// checkRoute checks that guests can reach the router of a static route. With DHCP their IPv4 subnet is unknown.
func (c *checker) checkRoute(n *spec.Network, r spec.StaticRoute) {
	var problem string
	six, subnet := strings.Contains(r.Via, ":"), n.SubnetOf(r.Via)
	reached, hint := reachesRouter(subnet, r.Via)
	switch {
	case six != strings.Contains(r.To, ":"):
		problem = "one is IPv4 and the other IPv6."
	case six && !strings.Contains(subnet.CIDR, ":"):
		problem = "the network has no ipv6_cidr."
	case subnet.CIDR != "" && !reached:
		problem = "the router isn't in " + subnet.CIDR + "." + hint
	default:
		return
	}
	c.ev.errorOnce(c.block.def, "Invalid route to "+r.To,
		fmt.Sprintf("Guests on %s can't reach %s via %s: %s", n.Address, r.To, r.Via, problem))
}

// checkNIC checks a NIC against its network.
func (c *checker) checkNIC(i *spec.Instance, nic *spec.NIC) {
	network := lookupElement[spec.Network](c.ev, nic.Network)
	if network == nil {
		return
	}
	if nic.FixedIP != "" {
		c.checkFixedIP(i, nic, "fixed_ip", nic.FixedIP, network)
	}
	if nic.FixedIPv6 != "" {
		c.checkFixedIP(i, nic, "fixed_ipv6", nic.FixedIPv6, network.IPv6())
	}
	for _, ip := range nic.ExtraIPs {
		c.checkFixedIP(i, nic, "extra_ips", ip, network.SubnetOf(ip))
	}
	c.warnUnusableInGuest(i, nic, network)
	if conflict := i.FilterConflict(*nic, network); conflict != "" {
		c.ev.errorOnce(c.nicRange(i, nic, "network"), "Traffic can't be filtered", conflict+
			". Write port_security = false in this nic block to leave it open, or use a Linux bridge.")
	}
	if nic.VLAN != 0 && network.SegmentationID != 0 {
		c.ev.errorOnce(c.nicRange(i, nic, "vlan"), "Invalid value for vlan", fmt.Sprintf(
			"All NICs of %s are in VLAN %d. Remove vlan.", network.Address, network.SegmentationID))
	}
	if mode := network.Mode(); nic.VLAN != 0 && mode != "" && mode != spec.MacvtapPassthrough {
		c.ev.errorOnce(c.nicRange(i, nic, "vlan"), "Invalid value for vlan", fmt.Sprintf(
			"libvirt tags no macvtap in mode %q. Make the VLAN's device on the hosts, and a network with macvtap = %q.",
			mode, fmt.Sprintf("%s.%d", network.Macvtap, nic.VLAN)))
	}
}

// checkFixedIP checks an address that the NIC has in a field against the subnet that it must be in.
func (c *checker) checkFixedIP(i *spec.Instance, nic *spec.NIC, field, ip string, subnet *spec.Network) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return
	}
	rng, summary, reserved := c.nicRange(i, nic, field), "Invalid value for "+field, subnet.Reserved(addr)
	switch {
	case subnet.CIDR == "":
		cidr := "cidr"
		if field != "fixed_ip" && addr.Is6() {
			cidr = "ipv6_cidr"
		}
		c.ev.errorOnce(rng, summary, fmt.Sprintf("%s has no %s, so that %s can't have the address %s in it.",
			subnet.Address, cidr, i.Address, ip))
	case !subnet.Contains(ip):
		c.ev.errorOnce(rng, summary,
			fmt.Sprintf("%s of %s isn't in %s of %s.", ip, i.Address, subnet.CIDR, subnet.Address))
	case subnet.IsGateway(ip):
		c.checkGuestGateway(i, nic, field, subnet)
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
		return fmt.Sprintf("Linux allows no bridge named %q: a name has at most %d characters, this has %d.",
			name, limit, len(name))
	case strings.ContainsAny(name, "/:") || strings.ContainsFunc(name, unicode.IsSpace):
		return fmt.Sprintf("Linux allows no bridge named %q: a name has no slash, colon or space.", name)
	}
	return ""
}

func checkBridge(a *arg, n *spec.Network) {
	if reason := interfaceNameProblem(n.Bridge); reason != "" && n.Bridge != "" { // An empty name counts as omitted.
		a.invalid("%s", reason)
	}
}

func checkMacvtap(a *arg, n *spec.Network) {
	if interfaceNameProblem(n.Macvtap) != "" && n.Macvtap != "" {
		a.invalid("Linux allows no network device named %q: a name has at most 15 characters, and no "+
			"slash, colon or space.", n.Macvtap)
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

// leadingZeros matches the zeros that pad a number in an IPv4 address or subnet.
var leadingZeros = lazy.Regexp(`(^|[./])0+([0-9])`)

const zerosHint = " Write %q, without leading zeros: some programs read them as octal."

// bareAddressHint suggests the bare address if s has a prefix length, leading zeros or spaces, or returns "".
func bareAddressHint(s string) string {
	bare, _, hasLength := strings.Cut(strings.TrimSpace(s), "/")
	unpadded := leadingZeros().ReplaceAllString(bare, "$1$2")
	switch a, err := netip.ParseAddr(unpadded); {
	case err != nil:
		return ""
	case unpadded != bare:
		return fmt.Sprintf(zerosHint, a)
	case hasLength:
		return fmt.Sprintf(" Write %q: the length is the network's.", a)
	default:
		return fmt.Sprintf(" Write %q, without the spaces.", a)
	}
}

// subnetHint suggests the valid form of a subnet that has leading zeros, or returns "".
func subnetHint(s string) string {
	if p, err := netip.ParsePrefix(leadingZeros().ReplaceAllString(s, "$1$2")); err == nil {
		return fmt.Sprintf(zerosHint, p.Masked())
	}
	return ""
}
