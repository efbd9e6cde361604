package ec2

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cloud"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

const lastPort = 65535

var groupListing = listing{
	kind: groups, set: "securityGroupInfo", ids: "GroupId", names: "GroupName", filters: map[string]string{
		"group-id": "groupId", "group-name": "groupName", "description": "groupDescription", "vpc-id": "vpcId",
		"owner-id": "ownerId", "ip-permission.protocol": "ipPermissions.ipProtocol",
		"ip-permission.from-port": "ipPermissions.fromPort", "ip-permission.to-port": "ipPermissions.toPort",
		"ip-permission.cidr": "ipPermissions.ipRanges.cidrIp", "ip-permission.group-id": "ipPermissions.groups.groupId",
	},
}

func (r *request) describeSecurityGroups(ctx context.Context) (fields, error) {
	var rows []row
	for _, g := range r.SecurityGroups() {
		rules := r.RulesOf(g)
		rows = append(rows, rowOf(groups.id(g.ID), g.Name, fields{
			"groupId", groups.id(g.ID), "groupName", g.Name, "groupDescription", alwaysText(g.Block.Description),
			"ownerId", r.accountOf(g.Address.Tenant()), "vpcId", r.vpc(),
			"ipPermissions", permissions(rules, spec.Ingress), "ipPermissionsEgress", permissions(rules, spec.Egress),
			"tagSet", tagSet(r.ownTags(g.Object)),
		}))
	}
	return r.answer(ctx, groupListing, rows)
}

// permissions describes the rules of a direction. Those that differ only in their subnets are one permission.
func permissions(rules []cloud.Rule, direction spec.Direction) (all []fields) {
	var order []spec.SecurityRule
	ranges := map[spec.SecurityRule][2][]fields{}
	for _, rule := range rules {
		key := rule.SecurityRule
		if key.CIDR = ""; key.Direction != direction {
			continue
		}
		both, seen := ranges[key]
		if !seen {
			order = append(order, key)
		}
		if rule.IsIPv6() {
			both[1] = append(both[1], fields{"cidrIpv6", rule.CIDR, "description", rule.Description})
		} else {
			both[0] = append(both[0], fields{"cidrIp", rule.CIDR, "description", rule.Description})
		}
		ranges[key] = both
	}
	for _, key := range order {
		all = append(all, append(portsOf(key), "groups", []fields{}, "ipRanges", ranges[key][0],
			"ipv6Ranges", ranges[key][1], "prefixListIds", []fields{}))
	}
	return all
}

func portsOf(rule spec.SecurityRule) fields {
	from, to := rule.FirstPort, rule.LastPort
	switch {
	case rule.Protocol == "":
		return fields{"ipProtocol", "-1"}
	case !spec.HasPorts(rule.Protocol):
		from, to = -1, -1
	case from == 0:
		to = lastPort
	}
	return fields{"ipProtocol", rule.Protocol, "fromPort", from, "toPort", to}
}

// groupsOf returns the security groups of a server.
func (r *request) groupsOf(s *cloud.Server) (all []fields) {
	for _, g := range r.SecurityGroupsOf(s) {
		all = append(all, fields{"groupId", groups.id(g.ID), "groupName", g.Name})
	}
	return all
}

// ownGroup returns the account's group that the parameter GroupId or GroupName names.
func (r *request) ownGroup() (g cloud.SecurityGroup, err error) {
	if name := r.get("GroupName"); name != "" && r.get("GroupId") == "" {
		g, err = findNamed(r, groups, r.SecurityGroups(), name)
	} else if err = r.need("GroupId"); err == nil {
		g, err = find(groups, r.SecurityGroups(), r.get("GroupId"))
	}
	if err != nil {
		return g, err
	}
	return g, r.requireOwn(groups, groups.id(g.ID), g.Address)
}

func (r *request) createSecurityGroup(ctx context.Context) (fields, error) {
	tags, err := r.newTags(groups)
	if err = cmp.Or(r.need("GroupName", "GroupDescription"), err); err != nil {
		return nil, err
	}
	name := r.get("GroupName")
	if id := r.get("VpcId"); id != "" && id != r.vpc() {
		return nil, vpcs.missing(id)
	}
	defer r.takeTurn(name)() // Neutron's names may repeat, and EC2's may not.
	if slices.ContainsFunc(r.SecurityGroups(), func(g cloud.SecurityGroup) bool { return g.Name == name }) {
		return nil, fail("InvalidGroup.Duplicate", "The security group '%.255s' already exists.", name)
	}
	uuid, err := r.CreateSecurityGroup(ctx, name, r.get("GroupDescription"))
	if err == nil && len(tags) > 0 {
		err = r.Edit(ctx, func() ([]state.Put, error) {
			g, err := r.SecurityGroup(uuid)
			if err != nil {
				return nil, err
			}
			p, err := r.putOfTagged(taggedItem(groups, g, tags))
			return []state.Put{p}, err
		})
	}
	return fields{"return", true, "groupId", groups.id(uuid), "tagSet", tagSet(tags)}, err
}

func (r *request) deleteSecurityGroup(ctx context.Context) (fields, error) {
	g, err := r.ownGroup()
	if err != nil {
		return nil, err
	} else if g.Name == cloud.DefaultGroup {
		return nil, fail("CannotDelete", "The default security group can't be deleted.")
	}
	return succeeded(r.DeleteSecurityGroup(ctx, g.ID))
}

// protocolNumbers are the other spellings of protocols. The empty name stands for all.
var protocolNumbers = map[string]string{
	"-1": "", "all": "", "1": "icmp", "6": "tcp", "17": "udp", "50": "esp", "51": "ah", "58": "icmpv6", "132": "sctp",
}

// parseRules reads the rules of a request, which has a list of permissions or the fields of one.
func parseRules(p params, direction spec.Direction) (rules []cloud.Rule, err error) {
	given := p.structs("IpPermissions")
	if p.get("IpProtocol")+p.get("CidrIp") != "" {
		given = append(given, params{
			"IpProtocol": p["IpProtocol"], "FromPort": p["FromPort"], "ToPort": p["ToPort"],
			"IpRanges.1.CidrIp": p["CidrIp"],
		})
	}
	for _, permission := range given {
		rule, err := parsePorts(permission)
		if err != nil {
			return nil, err
		}
		ranges := append(permission.structs("IpRanges"), permission.structs("Ipv6Ranges")...)
		if len(ranges) == 0 {
			return nil, fail("MissingParameter", "Each permission needs a range of addresses.")
		}
		for _, one := range ranges {
			text := cmp.Or(one.get("CidrIp"), one.get("CidrIpv6"))
			subnet, err := netip.ParsePrefix(text)
			if err != nil || rule.Protocol == map[bool]string{true: "icmpv6", false: "icmp"}[subnet.Addr().Is4()] {
				return nil, invalidValue("CidrIp", text, "Expected a subnet of the protocol's IP version.")
			}
			if err := cloud.CheckLabels("", one.get("Description")); err != nil {
				return nil, err
			}
			rule.Direction, rule.CIDR = direction, subnet.Masked().String()
			rules = append(rules, cloud.Rule{
				SecurityRule: rule, RuleNote: cloud.RuleNote{Description: one.get("Description")},
			})
		}
	}
	if len(rules) == 0 {
		err = p.need("IpPermissions")
	}
	return rules, err
}

// parsePorts reads the protocol and the ports of a permission.
func parsePorts(p params) (rule spec.SecurityRule, err error) {
	name, known := protocolNumbers[p.get("IpProtocol")]
	if rule.Protocol = name; !known {
		rule.Protocol = p.get("IpProtocol")
	}
	from, noFrom := strconv.Atoi(p.get("FromPort"))
	to, noTo := strconv.Atoi(p.get("ToPort"))
	switch {
	case !known && !slices.Contains(spec.Protocols, rule.Protocol):
		err = invalidValue("IpProtocol", rule.Protocol, "It is not a protocol that rules can name here.")
	case (rule.Protocol == "icmp" || rule.Protocol == "icmpv6") && noFrom == nil && from != -1:
		err = fail("UnsupportedOperation", "A rule allows all types of ICMP or none: give -1 as the ports.")
	case !spec.HasPorts(rule.Protocol):
	case noFrom != nil || noTo != nil || from < 0 || from > to || to < 1 || to > lastPort:
		err = invalidValue("FromPort and ToPort", p.get("FromPort")+"-"+p.get("ToPort"), "Expected a range of ports.")
	case from > 0 || to < lastPort:
		rule.FirstPort, rule.LastPort = max(from, 1), to
	}
	return rule, err
}

// authorize returns the action that adds rules of a direction.
func authorize(direction spec.Direction) func(*request, context.Context) (fields, error) {
	return func(r *request, ctx context.Context) (fields, error) {
		g, err := r.ownGroup()
		rules, wrong := parseRules(r.params, direction)
		if err = cmp.Or(err, wrong); err != nil {
			return nil, err
		}
		err = codes{
			cloud.Duplicate: "InvalidPermission.Duplicate", cloud.OverQuota: "RulesPerSecurityGroupLimitExceeded",
		}.apply(r.AddRules(ctx, g.ID, rules))
		return succeeded(err)
	}
}

// revoke returns the action that removes rules of a direction. All of them must exist.
func revoke(direction spec.Direction) func(*request, context.Context) (fields, error) {
	return func(r *request, ctx context.Context) (fields, error) {
		g, err := r.ownGroup()
		rules, wrong := parseRules(r.params, direction)
		if err = cmp.Or(err, wrong); err != nil {
			return nil, err
		}
		has := r.RulesOf(g)
		var ids []string
		for _, rule := range rules {
			at := slices.IndexFunc(has, func(other cloud.Rule) bool { return other.SecurityRule == rule.SecurityRule })
			if at < 0 {
				return nil, fail("InvalidPermission.NotFound", "The security group has no rule %q.", rule.String())
			} else if !slices.Contains(ids, has[at].ID) {
				ids = append(ids, has[at].ID)
			}
		}
		for _, id := range ids {
			if err := r.DeleteRule(ctx, id); err != nil {
				return nil, err
			}
		}
		return succeeded(nil)
	}
}
