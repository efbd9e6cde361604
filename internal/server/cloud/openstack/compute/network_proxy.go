package compute

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/network"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// addNetworkProxyRoutes adds the routes on which Nova answers for Neutron.
func addNetworkProxyRoutes(s *rest.Service) {
	proxy := func(pattern string, h rest.Handler) { s.Handle(pattern, between(minVersion, lastProxyVersion, h)) }
	const groups, rules = " /v2.1/os-security-groups", " /v2.1/os-security-group-rules"
	proxy("GET"+groups, func(r *rest.Request) error {
		if r.URL.Query().Has("all_tenants") {
			return listSecurityGroups(r, r.View.AllSecurityGroups())
		}
		return listSecurityGroups(r, r.View.SecurityGroups())
	})
	proxy("POST"+groups, func(r *rest.Request) error { return writeSecurityGroup(r, "") })
	proxy("GET"+groups+"/{id}", withGroupID(replySecurityGroup))
	proxy("PUT"+groups+"/{id}", withGroupID(writeSecurityGroup))
	proxy("DELETE"+groups+"/{id}", withGroupID(func(r *rest.Request, id string) error {
		return accepted(r, conflictAsInvalid(r.View.DeleteSecurityGroup(r.Context(), id)))
	}))
	proxy("POST"+rules, createSecurityRule)
	proxy("DELETE"+rules+"/{id}", withGroupID(func(r *rest.Request, id string) error {
		return accepted(r, r.View.DeleteRule(r.Context(), id))
	}))
	gone := func(*rest.Request) error {
		return cloud.Errorf(http.StatusGone, "Networks are changed through the network service.")
	}
	for path, show := range map[string]func(*rest.Request, cloud.Network) rest.Object{
		" /v2.1/os-networks": showNetwork, " /v2.1/os-tenant-networks": showTenantNetwork,
	} {
		proxy("GET"+path, func(r *rest.Request) error {
			return r.OK(rest.Object{
				"networks": rest.Map(r.View.Networks(), func(n cloud.Network) rest.Object { return show(r, n) }),
			})
		})
		proxy("GET"+path+"/{id}", func(r *rest.Request) error {
			n, err := r.View.AllNetworks().Find("Network", r.PathValue("id"))
			if err != nil {
				return err
			}
			return r.OK(rest.Object{"network": show(r, n)})
		})
		s.Handle("POST"+path, gone)
		s.Handle("DELETE"+path+"/{id}", gone)
	}
}

// showTenantNetwork has Nova's "None" for a network without a subnet.
func showTenantNetwork(_ *rest.Request, n cloud.Network) rest.Object {
	return rest.Object{"id": n.ID, "label": n.Name, "cidr": cmp.Or(n.Block.CIDR, "None")}
}

// showNetwork has the fields of nova-network, which Nova leaves null.
func showNetwork(r *rest.Request, n cloud.Network) rest.Object {
	unset := "broadcast cidr cidr_v6 dns1 dns2 gateway gateway_v6 netmask netmask_v6"
	if r.View.IsAdmin() {
		unset += " bridge bridge_interface created_at deleted deleted_at dhcp_server dhcp_start enable_dhcp host" +
			" injected mtu multi_host priority project_id rxtx_base share_address updated_at vlan" +
			" vpn_private_address vpn_public_address vpn_public_port"
	}
	o := rest.Object{"id": n.ID, "label": n.Name}
	for field := range strings.FieldsSeq(unset) {
		o[field] = nil
	}
	return o
}

func checkGroupID(id string) error {
	if uuid.Validate(id) != nil {
		return cloud.Errorf(cloud.Invalid, "Security group id should be uuid")
	}
	return nil
}

// withGroupID passes on the id of a group or rule in the path.
func withGroupID(h func(r *rest.Request, id string) error) rest.Handler {
	return func(r *rest.Request) error {
		if err := checkGroupID(r.PathValue("id")); err != nil {
			return err
		}
		return h(r, r.PathValue("id"))
	}
}

// conflictAsInvalid turns Neutron's 409 into the 400 that Nova makes of it.
func conflictAsInvalid(err error) error {
	if err == nil {
		return nil
	}
	if e := cloud.AsError(err); e.Kind == cloud.Conflict && e.Reason != cloud.FolderOwned {
		return cloud.Errorf(cloud.Invalid, "%s", e.Message)
	}
	return err
}

func replySecurityGroup(r *rest.Request, id string) error {
	g, err := r.View.SecurityGroup(id)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"security_group": showSecurityGroup(r, g)})
}

// writeSecurityGroup updates the group with an id, or makes one if that is empty.
func writeSecurityGroup(r *rest.Request, id string) error {
	var body struct {
		Group struct {
			Name        *string `json:"name"`
			Description *string `json:"description"`
		} `json:"security_group"`
	}
	err := r.Decode(&body)
	switch g := body.Group; {
	case err != nil:
	case g.Name == nil || g.Description == nil:
		err = invalidField("security_group", "it has a name and a description")
	case id == "":
		id, err = r.View.CreateSecurityGroup(r.Context(), *g.Name, *g.Description)
	default:
		err = r.View.RelabelSecurityGroup(r.Context(), id, g.Name, g.Description)
	}
	if err != nil {
		return conflictAsInvalid(err)
	}
	return replySecurityGroup(r, id)
}

// novaRule is the body of a new rule, which is for incoming traffic.
type novaRule struct {
	Parent   rest.Text `json:"parent_group_id"`
	Group    rest.Text `json:"group_id"`
	Protocol rest.Text `json:"ip_protocol"`
	From     *rest.Int `json:"from_port"`
	To       *rest.Int `json:"to_port"`
	CIDR     string    `json:"cidr"`
}

func (n novaRule) parse() (cloud.Rule, error) {
	rule := network.NewRule{
		Group: string(n.Parent), Direction: string(spec.Ingress), RemoteGroup: string(n.Group), Protocol: n.Protocol,
		First: n.From, Last: n.To,
	}
	switch {
	case n.Protocol != "" && !slices.Contains([]string{"tcp", "udp", "icmp"}, strings.ToLower(string(n.Protocol))):
		return cloud.Rule{}, invalidField("ip_protocol", "it is tcp, udp or icmp")
	case n.Group != "": // As in Nova, the group goes before a cidr.
	case n.Protocol == "" || n.From == nil || n.To == nil:
		return cloud.Rule{}, cloud.Errorf(cloud.Invalid, "Not enough parameters to build a valid rule.")
	case strings.HasSuffix(n.CIDR, "/0") && n.CIDR != cloud.Anywhere(false) && n.CIDR != cloud.Anywhere(true):
		return cloud.Rule{}, invalidField("cidr", "a prefix of 0 stands for all addresses")
	case strings.Contains(n.CIDR, ":"):
		rule.Subnet, rule.Ethertype = n.CIDR, "IPv6"
	default:
		rule.Subnet = cmp.Or(n.CIDR, cloud.Anywhere(false))
	}
	return rule.Parse()
}

func createSecurityRule(r *rest.Request) error {
	var body struct {
		Rule novaRule `json:"security_group_rule"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	parent, remote := string(body.Rule.Parent), string(body.Rule.Group)
	g, missing := r.View.SecurityGroup(parent)
	rule, err := body.Rule.parse()
	if err = cmp.Or(checkGroupID(parent), missing, checkGroupID(cmp.Or(remote, parent)), err); err != nil {
		return err
	}
	made := []cloud.Rule{rule}
	if err := r.View.AddRules(r.Context(), parent, made); err != nil {
		return conflictAsInvalid(err)
	}
	return r.OK(rest.Object{"security_group_rule": showSecurityRule(r, g, made[0])})
}

func showSecurityRule(r *rest.Request, g cloud.SecurityGroup, rule cloud.Rule) rest.Object {
	o := rest.Object{
		"id": rule.ID, "parent_group_id": g.ID, "ip_protocol": rest.OrNull(cmp.Or(rule.Spelling, rule.Protocol)),
		"from_port": nil, "to_port": nil, "ip_range": rest.Object{}, "group": rest.Object{},
	}
	if spec.HasPorts(rule.Protocol) {
		o["from_port"], o["to_port"] = cmp.Or(rule.FirstPort, 1), cmp.Or(rule.LastPort, 65535)
	} else if rule.Protocol != "" {
		o["from_port"], o["to_port"] = rule.TypeAndCode()
	}
	if rule.Group != "" {
		o["group"] = rest.Object{"name": r.View.NameOf(rule.Group), "tenant_id": r.View.ProjectID(rule.Group.Tenant())}
	} else {
		o["ip_range"] = rest.Object{"cidr": cmp.Or(rule.Prefix, rule.CIDR)}
	}
	return o
}
