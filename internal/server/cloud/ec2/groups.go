package ec2

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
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
			"ipPermissions", r.permissions(rules, spec.Ingress),
			"ipPermissionsEgress", r.permissions(rules, spec.Egress),
			"tagSet", tagSet(r.ownTags(g.Object)),
		}))
	}
	return r.answer(ctx, groupListing, rows)
}

// permissions describes the rules of a direction. Those that differ only in their remote sides are one permission.
func (r *request) permissions(rules []cloud.Rule, direction spec.Direction) (all []fields) {
	var order []spec.SecurityRule
	ranges := map[spec.SecurityRule][2][]fields{}
	pairs, paired := map[spec.SecurityRule][]fields{}, map[spec.SecurityRule]bool{}
	for _, rule := range rules {
		key := rule.SecurityRule
		key.CIDR, key.Group = "", ""
		if key.Direction != direction {
			continue
		}
		both, seen := ranges[key]
		if !seen {
			order = append(order, key)
		}
		if rule.Group != "" {
			rule.CIDR = ""
			if !paired[rule.SecurityRule] { // One pair stands for both IP versions.
				pairs[key] = append(pairs[key], fields{
					"groupId", groups.id(rule.Remote.ID), "userId", r.accountOf(rule.Group.Tenant()),
					"description", rule.Description,
				})
			}
			paired[rule.SecurityRule] = true
		} else if rule.IsIPv6() {
			both[1] = append(both[1], fields{"cidrIpv6", rule.CIDR, "description", rule.Description})
		} else {
			both[0] = append(both[0], fields{"cidrIp", rule.CIDR, "description", rule.Description})
		}
		ranges[key] = both
	}
	for _, key := range order {
		all = append(all, append(portsOf(key), "groups", pairs[key], "ipRanges", ranges[key][0],
			"ipv6Ranges", ranges[key][1], "prefixListIds", []fields{}))
	}
	return all
}

func portsOf(rule spec.SecurityRule) fields {
	from, to := rule.FirstPort, rule.LastPort
	switch {
	case rule.Protocol == "":
		return fields{"ipProtocol", "-1"}
	case rule.IsNumbered():
		return fields{"ipProtocol", rule.Protocol}
	case !spec.HasPorts(rule.Protocol):
		from, to = rule.TypeAndCode()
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
	} else if others := r.GroupsNaming(g); len(others) > 0 {
		return nil, fail("DependencyViolation", "A rule of %s names the security group.", groups.id(others[0].ID))
	}
	return succeeded(r.DeleteSecurityGroup(ctx, g.ID))
}

// readRules returns the rules in parameters, with the ids of their remote groups.
func (r *request) readRules(p params, direction spec.Direction) ([]cloud.Rule, error) {
	rules, err := parseRules(p, direction)
	all := r.SecurityGroups()
	for i := 0; i < len(rules) && err == nil; i++ {
		var remote cloud.SecurityGroup
		if named := rules[i].Remote; named.ID != "" {
			remote, err = find(groups, all, named.ID)
		} else if named.Name != "" {
			remote, err = findNamed(r, groups, all, named.Name)
		}
		rules[i].Remote.ID = remote.ID
	}
	return rules, err
}

// parseRemoteGroups returns a rule for each group of a permission and each IP version. Remote is as written.
func parseRemoteGroups(permission params, base spec.SecurityRule) (rules []cloud.Rule, err error) {
	for _, pair := range permission.structs("Groups") {
		rule := cloud.Rule{SecurityRule: base, RuleNote: cloud.RuleNote{Description: pair.get("Description")}}
		rule.Remote = cloud.RemoteGroup{ID: pair.get("GroupId"), Name: pair.get("GroupName")}
		if rule.Remote == (cloud.RemoteGroup{}) {
			return nil, fail("MissingParameter", "Each group of a permission needs a GroupId or GroupName.")
		} else if err := cloud.CheckLabels("", rule.Description); err != nil {
			return nil, err
		}
		for _, ipv6 := range []bool{false, true} {
			rule.CIDR = cloud.Anywhere(ipv6)
			if base.FitsVersionOf(rule.CIDR) {
				rules = append(rules, rule)
			}
		}
	}
	return rules, nil
}

// parseRules reads the rules of a request, which has a list of permissions or the fields of one.
func parseRules(p params, direction spec.Direction) (rules []cloud.Rule, err error) {
	given := p.structs("IpPermissions")
	if name := p.get("SourceSecurityGroupName"); name != "" {
		one := params{"FromPort": p["FromPort"], "ToPort": p["ToPort"], "Groups.1.GroupName": name}
		one["IpProtocol"] = cmp.Or(p.get("IpProtocol"), "-1")
		given = append(given, one)
	}
	if p.get("CidrIp") != "" || p.get("IpProtocol") != "" && p.get("SourceSecurityGroupName") == "" {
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
		rule.Direction = direction
		ofGroups, err := parseRemoteGroups(permission, rule)
		if err != nil {
			return nil, err
		}
		rules = append(rules, ofGroups...)
		ranges := append(permission.structs("IpRanges"), permission.structs("Ipv6Ranges")...)
		if len(ranges)+len(ofGroups) == 0 {
			return nil, fail("MissingParameter", "Each permission needs a range of addresses or a group.")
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
			rule.CIDR = subnet.Masked().String()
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
	name := p.get("IpProtocol")
	if name == "-1" || name == "all" {
		return rule, nil
	}
	protocol, known := spec.ParseProtocol(name)
	rule.Protocol = protocol
	from, noFrom := strconv.Atoi(p.get("FromPort"))
	to, noTo := strconv.Atoi(p.get("ToPort"))
	switch {
	case !known:
		err = invalidValue("IpProtocol", name, "Expected the name of a protocol, a number from 1 to 255, or -1.")
	case spec.IsICMP(protocol):
		typ, noType := strconv.Atoi(cmp.Or(p.get("FromPort"), "-1"))
		code, noCode := strconv.Atoi(cmp.Or(p.get("ToPort"), "-1"))
		rule.ICMP, err = spec.FormatICMP(typ, code)
		if cmp.Or(err, noType, noCode) != nil {
			err = invalidValue("FromPort and ToPort", p.get("FromPort")+"-"+p.get("ToPort"),
				"Expected an ICMP type and code, or -1 for all.")
		}
	case !spec.HasPorts(rule.Protocol):
	case noFrom != nil || noTo != nil || from < 0 || from > to || to < 1 || to > lastPort:
		err = invalidValue("FromPort and ToPort", p.get("FromPort")+"-"+p.get("ToPort"), "Expected a range of ports.")
	case from > 0 || to < lastPort:
		rule.FirstPort, rule.LastPort = max(from, 1), to
	}
	return rule, err
}
