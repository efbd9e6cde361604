package ec2

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// ruleLabel is the content of cloud.RuleNote.EC2. A rule that was made elsewhere has none until it is edited here.
type ruleLabel struct {
	ID   string            `json:"id"`
	Tags map[string]string `json:"tags,omitempty"`
}

// groupRule is a rule as EC2 counts them. One that names a group has a part for each IP version.
type groupRule struct {
	ruleLabel
	group cloud.SecurityGroup
	parts []cloud.Rule
}

// keyOf returns the text that the parts of one groupRule have in common.
func keyOf(part cloud.Rule) string {
	if part.Remote.ID != "" {
		part.CIDR = ""
	}
	return part.Key()
}

// joinParts makes EC2's rules of some of a group's.
func joinParts(g cloud.SecurityGroup, parts []cloud.Rule) (all []*groupRule) {
	byKey := map[string]*groupRule{}
	for _, part := range parts {
		rule := byKey[keyOf(part)]
		if rule == nil {
			rule = &groupRule{ruleLabel: ruleLabel{Tags: map[string]string{}}, group: g}
			byKey[keyOf(part)], all = rule, append(all, rule)
		}
		rule.parts = append(rule.parts, part)
		_ = json.Unmarshal([]byte(part.EC2), &rule.ruleLabel) // It may have none.
	}
	return all
}

// labelledParts returns the parts with the rule's label.
func (rule *groupRule) labelledParts() []cloud.Rule {
	text, _ := json.Marshal(rule.ruleLabel) // strings always encode
	parts := slices.Clone(rule.parts)
	for i := range parts {
		parts[i].EC2 = string(text)
	}
	return parts
}

// rulesIn returns the rules of groups.
func (r *request) rulesIn(some ...cloud.SecurityGroup) (all []*groupRule) {
	for _, g := range some {
		rules := joinParts(g, r.RulesOf(g))
		for _, rule := range rules {
			// A rule that was modified has kept the id which its earlier content would get.
			for from := rule.parts[0].ID; rule.ID == ""; from = r.DeriveID(from) {
				if id := groupRules.id(from); !slices.ContainsFunc(rules, hasID(id)) {
					rule.ID = id
				}
			}
			if g.Address.Tenant() != r.Tenant { // See ownTags.
				clear(rule.Tags)
			}
		}
		all = append(all, rules...)
	}
	return all
}

func hasID(id string) func(*groupRule) bool {
	return func(rule *groupRule) bool { return rule.ID == id }
}

func (r *request) ruleFields(rule *groupRule) fields {
	part := rule.parts[0]
	ports := portsOf(part.SecurityRule)
	all := fields{
		"securityGroupRuleId", rule.ID, "groupId", groups.id(rule.group.ID), "isEgress", part.Direction == spec.Egress,
		"groupOwnerId", r.accountOf(rule.group.Address.Tenant()), "ipProtocol", ports.text("ipProtocol"),
		"fromPort", cmp.Or(ports.text("fromPort"), "-1"), "toPort", cmp.Or(ports.text("toPort"), "-1"),
		"description", part.Description, "tagSet", tagSet(rule.Tags),
	}
	switch {
	case part.Group != "":
		// Terraform writes an account before the id unless it knows that as its own, and there is no STS to tell it.
		remote := fields{"groupId", groups.id(part.Remote.ID)}
		if tenant := part.Group.Tenant(); tenant != r.Tenant {
			remote = append(remote, "userId", r.accountOf(tenant))
		}
		return append(all, "referencedGroupInfo", remote)
	case part.IsIPv6():
		return append(all, "cidrIpv6", part.CIDR)
	}
	return append(all, "cidrIpv4", part.CIDR)
}

var ruleListing = listing{
	kind: groupRules, set: "securityGroupRuleSet", ids: "SecurityGroupRuleId",
	filters: map[string]string{"group-id": "groupId", "security-group-rule-id": "securityGroupRuleId"},
}

func (r *request) describeSecurityGroupRules(ctx context.Context) (fields, error) {
	var rows []row
	for _, rule := range r.rulesIn(r.SecurityGroups()...) {
		rows = append(rows, row{id: rule.ID, describe: func() fields { return r.ruleFields(rule) }})
	}
	return r.answer(ctx, ruleListing, rows)
}

var ruleCodes = codes{
	cloud.Duplicate: "InvalidPermission.Duplicate", cloud.OverQuota: "RulesPerSecurityGroupLimitExceeded",
}

// authorize returns the action that adds rules of a direction.
func authorize(direction spec.Direction) func(*request, context.Context) (fields, error) {
	return func(r *request, ctx context.Context) (fields, error) {
		g, err := r.ownGroup()
		given, wrong := r.readRules(r.params, direction)
		tags, wrongTags := r.newTags(groupRules)
		if err = cmp.Or(err, wrong, wrongTags); err != nil {
			return nil, err
		}
		var parts []cloud.Rule
		for _, rule := range joinParts(g, given) {
			rule.ruleLabel = ruleLabel{groupRules.id(uuid.NewString()), tags}
			parts = append(parts, rule.labelledParts()...)
		}
		if err := r.AddRules(ctx, g.ID, parts); err != nil {
			return nil, ruleCodes.apply(err)
		}
		var made []fields
		for _, rule := range joinParts(g, parts) {
			made = append(made, r.ruleFields(rule))
		}
		return fields{"return", true, "securityGroupRuleSet", made}, nil
	}
}

// replaceRules commits the changes that choose makes to the rules of the request's group.
func (r *request) replaceRules(
	ctx context.Context, choose func(has []*groupRule) (removed, added []cloud.Rule, err error),
) (fields, error) {
	g, err := r.ownGroup()
	if err == nil {
		err = r.ReplaceRules(ctx, g.ID, func(g cloud.SecurityGroup) (_, _ []cloud.Rule, _ error) {
			return choose(r.rulesIn(g))
		})
	}
	return succeeded(ruleCodes.apply(err))
}

// revoke returns the action that removes rules of a direction, by their ids or their content. All of them must exist.
func revoke(direction spec.Direction) func(*request, context.Context) (fields, error) {
	return func(r *request, ctx context.Context) (fields, error) {
		ids := r.list("SecurityGroupRuleId")
		return r.replaceRules(ctx, func(has []*groupRule) (removed, _ []cloud.Rule, err error) {
			var given []cloud.Rule
			flat := r.get("IpProtocol") + r.get("CidrIp") + r.get("SourceSecurityGroupName")
			if len(ids) == 0 || flat != "" || len(r.structs("IpPermissions")) > 0 {
				if given, err = r.readRules(r.params, direction); err != nil {
					return nil, nil, err
				}
			}
			for _, part := range given {
				at := slices.IndexFunc(has, func(rule *groupRule) bool { return keyOf(rule.parts[0]) == keyOf(part) })
				if at < 0 {
					return nil, nil, fail("InvalidPermission.NotFound", "The security group has no rule %q.", part.Key())
				}
				removed = append(removed, has[at].parts...)
			}
			for _, id := range ids {
				at := slices.IndexFunc(has, hasID(id))
				if at < 0 || has[at].parts[0].Direction != direction {
					return nil, nil, groupRules.missing(id)
				}
				removed = append(removed, has[at].parts...)
			}
			return removed, nil, nil
		})
	}
}

// permissionOf spells one member of ModifySecurityGroupRules as the parameters that would authorize it.
func permissionOf(update params) params {
	const from, to = "SecurityGroupRule.", "IpPermissions.1."
	p := params{}
	for _, name := range []string{"IpProtocol", "FromPort", "ToPort"} {
		p[to+name] = update.get(from + name)
	}
	for name, place := range map[string][2]string{
		"CidrIpv4": {"IpRanges.1.", "CidrIp"}, "CidrIpv6": {"Ipv6Ranges.1.", "CidrIpv6"},
		"ReferencedGroupId": {"Groups.1.", "GroupId"},
	} {
		if value := update.get(from + name); value != "" {
			p[to+place[0]+place[1]], p[to+place[0]+"Description"] = value, update.get(from+"Description")
		}
	}
	return p
}

func (r *request) modifySecurityGroupRules(ctx context.Context) (fields, error) {
	return r.replaceRules(ctx, func(has []*groupRule) (removed, added []cloud.Rule, err error) {
		for _, update := range r.structs("SecurityGroupRule") {
			id := update.get("SecurityGroupRuleId")
			at := slices.IndexFunc(has, hasID(id))
			if at < 0 {
				return nil, nil, groupRules.missing(id)
			}
			rule := has[at]
			removed, has = append(removed, rule.parts...), slices.Delete(has, at, at+1)
			rule.parts, err = r.readRules(permissionOf(update), rule.parts[0].Direction)
			if err != nil {
				return nil, nil, err
			} else if len(joinParts(rule.group, rule.parts)) != 1 {
				return nil, nil, fail("InvalidParameterCombination", "A rule names one subnet or one group.")
			}
			added = append(added, rule.labelledParts()...)
		}
		return removed, added, r.need("SecurityGroupRule")
	})
}

// storeTags writes the rule's tags to the Put of its group.
func (rule *groupRule) storeTags(p *state.Put) {
	for _, part := range rule.labelledParts() {
		cloud.SetRuleNote(p, part)
	}
}
