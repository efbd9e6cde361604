package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

type network = cloud.Item[spec.Network]

var networks = resource{name: "network", all: func(r *rest.Request) ([]rest.Object, error) {
	return showAll(r, r.View.Networks(), showNetwork)
}}

var subnets = resource{name: "subnet", all: func(r *rest.Request) ([]rest.Object, error) {
	all := slices.DeleteFunc(r.View.Networks(), func(n network) bool { return n.Block.CIDR == "" })
	return showAll(r, all, showSubnet)
}}

// defaultMTU is a Linux bridge's default MTU.
const defaultMTU = 1500

func showNetwork(r *rest.Request, n network) rest.Object {
	o := rest.Object{
		"id": n.ID, "name": n.Name, "description": "", "status": "ACTIVE", "admin_state_up": true, "shared": n.Shared,
		"subnets": []string{}, "mtu": cmp.Or(n.Block.MTU, defaultMTU), "router:external": false, "is_default": false,
		"port_security_enabled": true, "availability_zones": []string{}, "availability_zone_hints": []string{},
	}
	if n.Block.CIDR != "" {
		o["subnets"] = []string{r.View.SubnetID(n.Address)}
	}
	if r.View.IsAdmin() {
		o["provider:network_type"], o["provider:segmentation_id"] = "flat", nil
		o["provider:physical_network"] = cmp.Or(n.Block.PhysicalNetwork, n.Block.Bridge, n.Block.LibvirtNetwork)
	}
	return standard(r, n.Address.Tenant(), n.Created, n.Updated, o)
}

func showSubnet(r *rest.Request, n network) rest.Object {
	subnet, _ := netip.ParsePrefix(n.Block.CIDR) // The language has checked it.
	version := 4
	if subnet.Addr().Is6() {
		version = 6
	}
	return standard(r, n.Address.Tenant(), n.Created, n.Updated, rest.Object{
		"id": r.View.SubnetID(n.Address), "name": n.Name, "description": "", "network_id": n.ID, "shared": n.Shared,
		"cidr": subnet.Masked().String(), "ip_version": version, "gateway_ip": rest.OrNull(n.Block.Gateway),
		"allocation_pools": allocationPools(n.Block), "dns_nameservers": append([]string{}, n.Block.DNS...),
		"enable_dhcp": false, // Guests read their addresses from the config drive.
		"host_routes": []string{}, "service_types": []string{}, "subnetpool_id": nil,
		"ipv6_address_mode": nil, "ipv6_ra_mode": nil,
	})
}

// allocationPools returns the ranges that a network assigns from, which Neutron splits at the gateway.
func allocationPools(n *spec.Network) []rest.Object {
	pools := []rest.Object{}
	add := func(first, last netip.Addr) {
		if first.IsValid() && last.IsValid() && !last.Less(first) {
			pools = append(pools, rest.Object{"start": first.String(), "end": last.String()})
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
