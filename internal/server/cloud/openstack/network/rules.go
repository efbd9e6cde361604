package network

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

var rules = resource{name: "security_group_rule", all: func(r *rest.Request) (all []rest.Object, err error) {
	of, err := groupsFor(r)
	if err != nil {
		return nil, err
	}
	for _, g := range of {
		all = append(all, showRules(r, g, r.View.RulesOf(g))...)
	}
	return all, nil
}}

func showRules(r *rest.Request, g cloud.SecurityGroup, all []cloud.Rule) []rest.Object {
	return rest.Map(all, func(rule cloud.Rule) rest.Object {
		protocol := cmp.Or(rule.Spelling, strings.Replace(rule.Protocol, "icmpv6", "ipv6-icmp", 1))
		o := rest.Object{
			"id": rule.ID, "security_group_id": g.ID, "description": rule.Description, "direction": rule.Direction,
			"ethertype": "IPv4", "protocol": rest.OrNull(protocol), "port_range_min": nil, "port_range_max": nil,
			"remote_ip_prefix": rest.OrNull(cmp.Or(rule.Prefix, rule.Subnet())),
			"normalized_cidr":  rest.OrNull(rule.Subnet()),
			"remote_group_id":  rest.OrNull(rule.Remote.ID), "remote_address_group_id": nil, "tags": []string{},
		}
		if rule.IsIPv6() {
			o["ethertype"] = "IPv6"
		}
		if rule.FirstPort > 0 {
			o["port_range_min"], o["port_range_max"] = rule.FirstPort, rule.LastPort
		}
		typ, code := rule.TypeAndCode()
		if typ != spec.AnyICMP {
			o["port_range_min"] = typ
		}
		if code != spec.AnyICMP {
			o["port_range_max"] = code
		}
		return standard(r, g.Address.Tenant(), g.Created, g.Created, o)
	})
}

// NewRule is the body of a new rule.
type NewRule struct {
	owner                  // The group decides.
	Group        string    `json:"security_group_id"`
	Description  string    `json:"description"`
	Direction    string    `json:"direction"`
	Ethertype    string    `json:"ethertype"`
	Protocol     rest.Text `json:"protocol"`
	First        *rest.Int `json:"port_range_min"`
	Last         *rest.Int `json:"port_range_max"`
	Subnet       string    `json:"remote_ip_prefix"`
	RemoteGroup  string    `json:"remote_group_id"`
	AddressGroup string    `json:"remote_address_group_id"`
}

// Parse checks the rule as Neutron does.
func (n *NewRule) Parse() (rule cloud.Rule, err error) {
	rule.Direction, rule.Description = spec.Direction(n.Direction), n.Description
	ipv6 := strings.EqualFold(n.Ethertype, "IPv6")
	switch {
	case n.Group == "":
		return rule, rest.Required("security_group_id")
	case rule.Direction != spec.Ingress && rule.Direction != spec.Egress:
		return rule, cloud.Errorf(cloud.Invalid, "Invalid input for direction: it is ingress or egress.")
	case !ipv6 && n.Ethertype != "" && !strings.EqualFold(n.Ethertype, "IPv4"):
		return rule, cloud.Errorf(cloud.Invalid, "Invalid input for ethertype: it is IPv4 or IPv6.")
	case n.AddressGroup != "":
		return rule, cloud.Errorf(cloud.NotImplemented, "A rule can't name an address group. Use remote_ip_prefix.")
	case n.RemoteGroup != "" && n.Subnet != "":
		return rule, cloud.Errorf(cloud.Invalid, "Only remote_ip_prefix or remote_group_id may be provided.")
	}
	rule.Remote.ID = n.RemoteGroup
	err = cmp.Or(
		n.setProtocol(&rule, ipv6), n.setPorts(&rule), n.setSubnet(&rule, ipv6), cloud.CheckLabels("", n.Description))
	return rule, err
}

func (n *NewRule) setProtocol(rule *cloud.Rule, ipv6 bool) error {
	spelling := strings.ToLower(string(n.Protocol))
	protocol, known := spec.ParseProtocol(spelling)
	switch {
	case spelling == "" || spelling == "any" || spelling == "0":
		protocol = ""
	case !known:
		return cloud.Errorf(cloud.Invalid, "Security group rule protocol %.40q not supported. Use one of %s, "+
			"a number up to 255, or none.", spelling, strings.Join(spec.ProtocolNames(), ", "))
	case protocol == "icmpv6" && !ipv6:
		return cloud.Errorf(cloud.Invalid, "Invalid ethertype IPv4 for protocol %s.", spelling)
	case protocol == "icmp" && ipv6: // Neutron does the same.
		protocol = "icmpv6"
	}
	rule.Protocol = protocol
	if spelling != protocol || protocol == "icmpv6" {
		rule.Spelling = spelling
	}
	return nil
}

func (n *NewRule) setPorts(rule *cloud.Rule) error {
	const lastPort = 65535
	for _, port := range []*rest.Int{n.First, n.Last} {
		if port != nil && (*port < spec.AnyICMP || *port > lastPort) {
			return cloud.Errorf(cloud.Invalid, "Invalid value for port %d.", *port)
		}
	}
	switch {
	case n.First == nil && n.Last == nil:
		return nil
	case spec.IsICMP(rule.Protocol) && n.First == nil && *n.Last != spec.AnyICMP:
		return cloud.Errorf(cloud.Invalid, "An ICMP code is provided, but ICMP type (port-range-min) is missing.")
	case spec.IsICMP(rule.Protocol):
		all := new(rest.Int(spec.AnyICMP))
		icmp, err := spec.FormatICMP(int(*cmp.Or(n.First, all)), int(*cmp.Or(n.Last, all)))
		rule.ICMP = icmp
		if err != nil {
			part := "code"
			if _, err := spec.FormatICMP(int(*cmp.Or(n.First, all)), spec.AnyICMP); err != nil {
				part = "type"
			}
			return cloud.Errorf(cloud.Invalid, "Invalid value for ICMP %s: %v.", part, err)
		}
		return nil
	case !spec.HasPorts(rule.Protocol):
		return cloud.Errorf(cloud.Invalid, "Must also specify protocol tcp, udp or sctp if port range is given.")
	case n.First == nil || n.Last == nil || *n.First < 1 || *n.First > *n.Last:
		return cloud.Errorf(cloud.Invalid, "port_range_min must be <= port_range_max, and both from 1 to %d.", lastPort)
	}
	rule.FirstPort, rule.LastPort = int(*n.First), int(*n.Last)
	return nil
}

func (n *NewRule) setSubnet(rule *cloud.Rule, ipv6 bool) error {
	rule.CIDR = cloud.Anywhere(ipv6)
	if n.Subnet == "" {
		return nil
	}
	subnet, err := netip.ParsePrefix(n.Subnet)
	if address, bare := netip.ParseAddr(n.Subnet); bare == nil && address.Zone() == "" {
		subnet, err = address.Prefix(address.BitLen())
	}
	switch {
	case err != nil || subnet.Addr().Is4In6():
		return cloud.Errorf(cloud.Invalid, "Invalid input for remote_ip_prefix: %.60q is not a CIDR.", n.Subnet)
	case subnet.Addr().Is6() != ipv6:
		return cloud.Errorf(cloud.Invalid, "Conflicting value ethertype %s for CIDR %s.",
			cmp.Or(n.Ethertype, "IPv4"), subnet)
	}
	rule.CIDR, rule.NamesSubnet = subnet.Masked().String(), subnet.Bits() == 0
	if n.Subnet != rule.CIDR {
		rule.Prefix = n.Subnet
	}
	return nil
}

// createRules makes one rule, or several of one group.
func createRules(r *rest.Request) error {
	var body struct {
		One  *NewRule  `json:"security_group_rule"`
		Many []NewRule `json:"security_group_rules"`
	}
	if err := r.Decode(&body); err != nil || (body.One == nil) == (len(body.Many) == 0) {
		return cmp.Or(err, rest.Required("security_group_rule"))
	}
	if body.One != nil {
		body.Many = []NewRule{*body.One}
	}
	group, parsed := body.Many[0].Group, make([]cloud.Rule, len(body.Many))
	for i, n := range body.Many {
		var err error
		parsed[i], err = n.Parse()
		if err != nil {
			return err
		} else if n.Group != group {
			return cloud.Errorf(cloud.Invalid, "The rules of one request must be of one security group.")
		}
	}
	if err := body.Many[0].enter(r); err != nil {
		return err
	}
	if err := r.View.AddRules(r.Context(), group, parsed); err != nil {
		return asNeutron(err)
	}
	g, err := r.View.SecurityGroup(group)
	if err != nil {
		return err
	}
	shown := showRules(r, g, parsed)
	if body.One != nil {
		return r.Reply(http.StatusCreated, rest.Object{"security_group_rule": shown[0]})
	}
	return r.Reply(http.StatusCreated, rest.Object{"security_group_rules": shown})
}
