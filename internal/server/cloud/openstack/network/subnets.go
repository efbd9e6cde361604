package network

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

var subnets = resource{name: "subnet", all: func(r *rest.Request) ([]rest.Object, error) {
	return showAll(r, slices.Concat(rest.Map(networksFor(r), r.View.SubnetsOf)...), showSubnet)
}}

func addSubnetRoutes(s *rest.Service) {
	s.Handle("POST "+subnets.path(), create(subnets, (*newSubnet).parse, (*cloud.View).CreateSubnets))
	s.Handle("PUT "+subnets.path()+"/{id}", func(r *rest.Request) error {
		f, err := decodeOne[subnetFields](r, subnets)
		if err == nil {
			err = r.View.UpdateSubnet(r.Context(), r.PathValue("id"), f.applyTo)
		}
		if err != nil {
			return err
		}
		return subnets.reply(r, http.StatusOK, r.PathValue("id"))
	})
	s.Handle("DELETE "+subnets.path()+"/{id}", func(r *rest.Request) error {
		return deleted(r, r.View.DeleteSubnet(r.Context(), r.PathValue("id")))
	})
	addTagRoutes(s, subnets, func(v *cloud.View, ctx context.Context, id string, e cloud.LabelEdit) error {
		return v.UpdateSubnet(ctx, id, func(s *cloud.Subnet) error { return e.Apply(&s.Labels) })
	})
}

type hostRoute struct {
	To  string `json:"destination"`
	Via string `json:"nexthop"`
}

func showSubnet(r *rest.Request, s cloud.Subnet) rest.Object {
	n := s.Network
	return standard(r, n.Address.Tenant(), n.Created, n.Updated, rest.Object{
		"id": s.ID, "name": s.Name, "description": s.Description, "network_id": n.ID, "shared": n.Shared,
		"cidr": s.CIDR.String(), "ip_version": s.Version(), "gateway_ip": rest.OrNull(s.GatewayText()),
		"allocation_pools": s.Pools, "dns_nameservers": append([]string{}, s.DNS...), "enable_dhcp": s.DHCP,
		"host_routes":   rest.Map(s.Routes, func(r spec.StaticRoute) hostRoute { return hostRoute{r.To, r.Via} }),
		"service_types": []string{}, "subnetpool_id": nil, "ipv6_address_mode": nil, "ipv6_ra_mode": nil,
		"tags": append([]string{}, s.Tags...),
	})
}

// subnetFields are the fields shared by requests to create and to update a subnet.
type subnetFields struct {
	labelFields
	Gateway rest.Optional   `json:"gateway_ip"`
	Pools   []cloud.IPRange `json:"allocation_pools"`
	DNS     []string        `json:"dns_nameservers"`
	Routes  []hostRoute     `json:"host_routes"`
	DHCP    *rest.Bool      `json:"enable_dhcp"`
	// These can only have their defaults.
	Services []string  `json:"service_types"`
	Publish  rest.Bool `json:"dns_publish_fixed_ip"`
}

func (f *subnetFields) applyTo(s *cloud.Subnet) error {
	if len(f.Services) > 0 || f.Publish {
		return cloud.Errorf(cloud.NotImplemented, "A subnet has no service types, and publishes nothing in DNS.")
	}
	if text := f.Gateway.Value; text != nil && s.Gateway.UnmarshalText([]byte(*text)) != nil {
		return cloud.Errorf(cloud.Invalid, "Invalid input for gateway_ip: %.60q is not an IP address.", *text)
	}
	if f.Pools != nil {
		s.Pools = slices.SortedFunc(slices.Values(f.Pools),
			func(a, b cloud.IPRange) int { return a.Start.Compare(b.Start) })
	}
	if f.DNS != nil {
		s.DNS = f.DNS
	}
	if f.Routes != nil {
		s.Routes = rest.Map(f.Routes, func(r hostRoute) spec.StaticRoute { return spec.StaticRoute{To: r.To, Via: r.Via} })
	}
	if f.DHCP != nil {
		s.DHCP = bool(*f.DHCP)
	}
	return f.labels().Apply(&s.Labels)
}

type newSubnet struct {
	subnetFields
	owner
	Network string   `json:"network_id"`
	CIDR    string   `json:"cidr"`
	Version rest.Int `json:"ip_version"`
	// These can only have their defaults.
	AddressMode string    `json:"ipv6_address_mode"`
	RAMode      string    `json:"ipv6_ra_mode"`
	SubnetPool  string    `json:"subnetpool_id"`
	DefaultPool rest.Bool `json:"use_default_subnetpool"`
}

func (n *newSubnet) parse(*cloud.View) (s cloud.Subnet, _ error) {
	cidr, err := netip.ParsePrefix(n.CIDR)
	s.Network.ID, s.CIDR, s.DHCP = n.Network, cidr.Masked(), true
	switch {
	case n.Network == "":
		return s, rest.Required("network_id")
	case n.SubnetPool != "" || bool(n.DefaultPool):
		return s, cloud.Errorf(cloud.NotImplemented, noSubnetPools)
	case err != nil:
		return s, cloud.Errorf(cloud.Invalid, "Invalid input for cidr: %.60q is not a valid IP subnet.", n.CIDR)
	case int(n.Version) != s.Version():
		return s, cloud.Errorf(cloud.Invalid, "Invalid input for ip_version: %s is of version %d.", cidr, s.Version())
	case cmp.Or(n.AddressMode, n.RAMode) != "":
		return s, cloud.Errorf(cloud.NotImplemented, "There is no SLAAC or DHCPv6. Leave ipv6_address_mode and "+
			"ipv6_ra_mode out: guests read their addresses from the config drive.")
	}
	s.Gateway = s.CIDR.Addr().Next()
	if err = n.applyTo(&s); len(s.Pools) == 0 {
		s.Pools = cloud.PoolsOf(&spec.Network{CIDR: s.CIDR.String(), Gateway: s.GatewayText()})
	}
	return s, err
}

const noSubnetPools = "There are no subnet pools: give each subnet a cidr. Those of different networks may overlap."
