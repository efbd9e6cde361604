package cloud

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Subnet is the part of a network's block that is about one IP version.
type Subnet struct {
	subnetNote
	Network Network
	CIDR    netip.Prefix
	Gateway netip.Addr // the zero value if there is none
	Pools   []IPRange
	Routes  []spec.StaticRoute
}

// subnetNote holds what a block doesn't say about a subnet. It is an attribute of the network's object.
type subnetNote struct {
	Labels
	ID   string   `json:"id"`
	DHCP bool     `json:"enable_dhcp,omitempty"` // For IPv4, the block has it too.
	DNS  []string `json:"dns,omitempty"`         // The block has those of both subnets.
}

// IPRange is an allocation pool. It includes both ends.
type IPRange struct {
	Start netip.Addr `json:"start"`
	End   netip.Addr `json:"end"`
}

// Version returns 4 or 6.
func (s *Subnet) Version() int {
	if s.CIDR.Addr().Is6() {
		return 6
	}
	return 4
}

func subnetKey(version int) string { return fmt.Sprint("subnet of IPv", version) }

// SubnetsOf returns the subnets of a network, that of IPv4 first.
func (v *View) SubnetsOf(n Network) (all []Subnet) {
	for i, block := range []*spec.Network{n.Block, n.Block.IPv6()} {
		cidr, err := netip.ParsePrefix(block.CIDR)
		if err != nil {
			continue
		}
		s, suffix := Subnet{Network: n, CIDR: cidr.Masked(), Pools: PoolsOf(block)}, [...]string{"", "-ipv6"}[i]
		s.Gateway, _ = netip.ParseAddr(block.Gateway)
		if json.Unmarshal([]byte(n.Attribute(subnetKey(s.Version()))), &s.subnetNote) != nil {
			s.ID, s.Name = v.DeriveID("subnet "+n.ID+suffix), n.Name+suffix
		}
		if n.Object == nil || n.Object.Exported {
			s.DNS = block.DNS
			s.DHCP = block.DHCP != "" && s.Version() == 4
		}
		for _, r := range block.Routes {
			if via, _ := netip.ParseAddr(r.Via); via.Is6() == cidr.Addr().Is6() {
				s.Routes = append(s.Routes, r)
			}
		}
		all = append(all, s)
	}
	return all
}

// PoolsOf returns the ranges that a block assigns from in its cidr, which Neutron splits at the gateway.
func PoolsOf(n *spec.Network) []IPRange {
	pools := []IPRange{}
	add := func(first, last netip.Addr) {
		if first.IsValid() && last.IsValid() && !last.Less(first) {
			pools = append(pools, IPRange{first, last})
		}
	}
	first, last, _ := n.Assignable()
	if gateway, err := netip.ParseAddr(n.Gateway); err == nil && !gateway.Less(first) && !last.Less(gateway) {
		add(first, gateway.Prev())
		first = gateway.Next()
	}
	add(first, last)
	return pools
}

// Subnet returns a subnet of AllNetworks by its id.
func (v *View) Subnet(id string) (Subnet, error) {
	for _, n := range v.AllNetworks() {
		for _, s := range v.SubnetsOf(n) {
			if s.ID == id {
				return s, nil
			}
		}
	}
	return Subnet{}, Missing("Subnet", id)
}

// FixedIPs returns the addresses of a port, in the form that Nova and Neutron share.
func (v *View) FixedIPs(p *Port) []map[string]any {
	ids := map[bool]string{} // by whether the subnet is of IPv6
	if block := v.State.Desired.Index.Networks[p.Network]; block != nil {
		for _, s := range v.SubnetsOf(ItemOf(v, block)) {
			ids[s.Version() == 6] = s.ID
		}
	}
	all := []map[string]any{}
	for _, ip := range []string{p.IP, p.IPv6} {
		if a, err := netip.ParseAddr(ip); err == nil {
			id := cmp.Or(ids[a.Is6()], v.DeriveID("subnet "+v.IDOf(p.Network)))
			all = append(all, map[string]any{"subnet_id": id, "ip_address": ip})
		}
	}
	return all
}

// subnetsIn returns the subnets that a network has with a Put.
func (v *View) subnetsIn(p *state.Put) []Subnet {
	return v.SubnetsOf(Network{Block: p.Block.Network, Object: &state.Object{Attributes: p.Attributes}})
}

// setSubnets is the inverse of subnetsIn. The subnets have passed their check.
func (v *View) setSubnets(p *state.Put, all []Subnet) {
	was := p.Block.Network
	b := &spec.Network{
		Address: was.Address, Name: was.Name, PhysicalNetwork: was.PhysicalNetwork, SegmentationID: was.SegmentationID,
	}
	SetAttribute(p, subnetKey(4), "")
	SetAttribute(p, subnetKey(6), "")
	slices.SortFunc(all, func(a, b Subnet) int { return a.Version() - b.Version() })
	for i, s := range all {
		cidr, first, last := s.CIDR.String(), s.Pools[0].Start.String(), s.Pools[len(s.Pools)-1].End.String()
		if i == 0 {
			b.CIDR, b.Gateway, b.PoolFirst, b.PoolLast = cidr, s.GatewayText(), first, last
		} else {
			b.IPv6CIDR, b.IPv6Gateway, b.IPv6PoolFirst, b.IPv6PoolLast = cidr, s.GatewayText(), first, last
		}
		if s.DHCP && s.Version() == 4 {
			b.DHCP = spec.DHCPDnsmasq
		}
		b.DNS, b.Routes = append(b.DNS, s.DNS...), append(b.Routes, s.Routes...)
		note, _ := json.Marshal(s.subnetNote) // strings always encode
		SetAttribute(p, subnetKey(s.Version()), string(note))
	}
	b.OnLink, p.Block.Network = b.HasRouterOutside(), b
}

// GatewayText returns the gateway, or "" if there is none.
func (s *Subnet) GatewayText() string {
	if !s.Gateway.IsValid() {
		return ""
	}
	return s.Gateway.String()
}

// CreateSubnets commits subnets, all or none, and returns their ids. Of their networks it needs only the ID.
func (v *View) CreateSubnets(ctx context.Context, all []Subnet) (ids []string, err error) {
	var networks []string
	for i := range all {
		all[i].ID = uuid.NewString()
		ids, networks = append(ids, all[i].ID), append(networks, all[i].Network.ID)
	}
	return ids, v.editInTurns(ctx, networks, func() (puts []state.Put, _ error) {
		for _, s := range all {
			p, err := v.putOfNetwork(s.Network.ID)
			if err = cmp.Or(err, s.Check()); err != nil {
				return nil, err
			}
			at := slices.IndexFunc(puts, func(other state.Put) bool { return other.Address == p.Address })
			if at < 0 {
				at, puts = len(puts), append(puts, p)
			}
			if err := v.addSubnet(&puts[at], s); err != nil {
				return nil, err
			}
		}
		return puts, nil
	})
}

func (v *View) addSubnet(p *state.Put, s Subnet) error {
	all := v.subnetsIn(p)
	for _, other := range all {
		if other.CIDR.Overlaps(s.CIDR) {
			return Errorf(Invalid, "Requested subnet with cidr %s overlaps with another subnet.", s.CIDR)
		} else if other.Version() == s.Version() {
			return Errorf(NotImplemented, "A network has one subnet of each IP version. Make another network.")
		}
	}
	if v.hasAllocations(p.Address) {
		return Errorf(Conflict, "Network %s is in use: give it both subnets before its first port.", s.Network.ID).
			Because(InUse)
	}
	p.Action = "add_subnet"
	v.setSubnets(p, append(all, s))
	return nil
}

// hasAllocations reports whether a port has an address on a network, or is about to get one.
func (v *View) hasAllocations(network spec.Address) bool {
	return slices.ContainsFunc(v.portsOn(network), func(p *Port) bool { return p.IP != "" || p.Server != nil })
}

// editSubnets commits the subnets that edit returns. It gets the subnet with an id, and the others of its network.
func (v *View) editSubnets(
	ctx context.Context, id, action string, edit func(s Subnet, others []Subnet) ([]Subnet, error),
) error {
	s, err := v.Subnet(id)
	if err != nil {
		return err
	}
	return v.editNetwork(ctx, s.Network.ID, func(p *state.Put) error {
		s, err := v.Subnet(id)
		if err != nil {
			return err
		}
		all, err := edit(s, slices.DeleteFunc(v.subnetsIn(p), func(other Subnet) bool { return other.ID == id }))
		p.Action = action
		if err == nil {
			v.setSubnets(p, all)
		}
		return err
	})
}

// UpdateSubnet edits all of a subnet but its CIDR. A guest learns of it when its config drive is next written.
func (v *View) UpdateSubnet(ctx context.Context, id string, edit func(*Subnet) error) error {
	return v.editSubnets(ctx, id, "update_subnet", func(s Subnet, others []Subnet) ([]Subnet, error) {
		was := s.Gateway
		if err := edit(&s); err != nil {
			return nil, err
		}
		if s.Gateway.IsValid() && s.Gateway != was && v.State.TakenIPs(s.Network.Address, "")[s.Gateway.String()] {
			return nil, Errorf(Conflict, "Gateway ip %s is in use by a port.", s.Gateway).Because(InUse)
		}
		return append(others, s), s.Check()
	})
}

// DeleteSubnet deletes a subnet, unless a port has an address on its network.
func (v *View) DeleteSubnet(ctx context.Context, id string) error {
	return v.editSubnets(ctx, id, "delete_subnet", func(s Subnet, others []Subnet) ([]Subnet, error) {
		if v.hasAllocations(s.Network.Address) {
			return nil, Errorf(Conflict, "Subnet %s is in use: one or more ports have an IP allocation.", id).
				Because(InUse)
		}
		return others, nil
	})
}

// Neutron's default limits on a subnet.
const (
	maxNameServers = 5
	maxHostRoutes  = 20
)

// Check refuses a subnet that Neutron would refuse, or that a network block can't express.
func (s *Subnet) Check() error {
	whole := spec.Network{CIDR: s.CIDR.String()}
	switch {
	case !s.isUnicast(s.CIDR.Addr()):
		return Errorf(Invalid, "Invalid input for cidr: %s is not a subnet of unicast addresses.", s.CIDR)
	case s.Gateway.IsValid() && (!s.isUnicast(s.Gateway) || s.Gateway.Is4() && whole.Reserved(s.Gateway) != ""):
		return Errorf(Invalid, "Invalid input for gateway_ip: it is not valid on subnet %s.", s.CIDR)
	case len(s.DNS) > maxNameServers || len(s.Routes) > maxHostRoutes:
		return Errorf(Invalid, "A subnet has %d name servers and %d host routes at most.", maxNameServers, maxHostRoutes)
	}
	for i, server := range s.DNS {
		if a, err := netip.ParseAddr(server); err != nil || a.Zone() != "" || slices.Contains(s.DNS[:i], server) {
			return Errorf(Invalid, "Invalid input for dns_nameservers: %.60q is no IP address, or a duplicate.", server)
		}
	}
	for i, r := range s.Routes {
		to, _ := netip.ParsePrefix(r.To)
		via, _ := netip.ParseAddr(r.Via)
		switch {
		case to.Addr().BitLen() != via.BitLen() || to != to.Masked() || to.Addr().Is4In6() || !s.isUnicast(via),
			slices.Contains(s.Routes[:i], r):
			return Errorf(Invalid, "Invalid input for host_routes: %.60q via %.60q is no IPv%d route, or a duplicate.",
				r.To, r.Via, s.Version())
		case to.Bits() == 0:
			return Errorf(Invalid, "Invalid input for host_routes: set the default route with gateway_ip.")
		}
	}
	return s.checkPools()
}

// isUnicast reports whether a is a plain unicast address of the subnet's IP version.
func (s *Subnet) isUnicast(a netip.Addr) bool {
	return a.BitLen() == s.CIDR.Addr().BitLen() && !a.Is4In6() && a.Zone() == "" &&
		(a.IsGlobalUnicast() || a.IsLinkLocalUnicast())
}

// checkPools expects the pools in ascending order.
func (s *Subnet) checkPools() error {
	if len(s.Pools) == 0 {
		return Errorf(Invalid, "Invalid input for allocation_pools: the subnet has no address to assign.")
	}
	whole := spec.Network{CIDR: s.CIDR.String()}
	isUsable := func(a netip.Addr) bool { return s.CIDR.Contains(a) && whole.Reserved(a) == "" }
	for i, p := range s.Pools {
		switch {
		case !isUsable(p.Start) || !isUsable(p.End) || p.End.Less(p.Start):
			return Errorf(Invalid, "The allocation pool %.40s-%.40s is not a range in %s.", p.Start, p.End, s.CIDR)
		case !s.Gateway.Less(p.Start) && !p.End.Less(s.Gateway):
			return Errorf(Conflict, "Gateway ip %s conflicts with allocation pool %s-%s.", s.Gateway, p.Start, p.End)
		case i == 0:
		case !s.Pools[i-1].End.Less(p.Start):
			return Errorf(Conflict, "Found overlapping allocation pools for subnet %s.", s.CIDR)
		case s.Pools[i-1].End.Next() != s.Gateway || s.Gateway.Next() != p.Start:
			return Errorf(NotImplemented, "A subnet has one allocation pool, or two with only the gateway between them.")
		}
	}
	return nil
}
