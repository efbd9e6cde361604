package cloud

import (
	"cmp"
	"context"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The subnets that stand for anywhere.
const (
	anywhere4 = "0.0.0.0/0"
	anywhere6 = "::/0"
)

// Rule is a rule of a security group as clients see it. It is of one IP version, so its CIDR is never empty.
type Rule struct {
	spec.SecurityRule
	RuleNote
	ID     string
	Remote RemoteGroup // set if Group is
}

// RemoteGroup is the group that a rule names. AddRules needs only its ID.
type RemoteGroup struct {
	ID, Name string
}

// RuleNote holds the rule attributes that a client expects to read back, although no host needs them.
type RuleNote struct {
	EC2         string `json:"ec2,omitempty"` // its id and tags there, which outlast a change of the rule
	Description string `json:"description,omitempty"`
	Spelling    string `json:"spelling,omitempty"` // of the protocol, such as "6" for tcp
	NamesSubnet bool   `json:"subnet,omitempty"`   // it was named even if it is anywhere
	Prefix      string `json:"prefix,omitempty"`   // the CIDR as it was sent, if that differs
}

// IsIPv6 reports whether the rule is for IPv6 rather than IPv4.
func (r Rule) IsIPv6() bool {
	subnet, _ := netip.ParsePrefix(r.CIDR)
	return subnet.Addr().Is6()
}

// Subnet returns the CIDR, or "" if the rule is for anywhere without having said so.
func (r Rule) Subnet() string {
	if !r.NamesSubnet && (r.CIDR == anywhere4 || r.CIDR == anywhere6) {
		return ""
	}
	return r.CIDR
}

// Anywhere returns the CIDR of all addresses of an IP version.
func Anywhere(ipv6 bool) string {
	if ipv6 {
		return anywhere6
	}
	return anywhere4
}

// noteKey returns the attribute of a group's object that has the note on a rule.
func noteKey(r Rule) string { return "rule " + r.Key() }

// Key identifies a rule within its group. It has the id of the remote group, whose address changes with an export.
func (r Rule) Key() string {
	r.Group = spec.Address(r.Remote.ID)
	return r.String()
}

// RulesOf returns the rules of a group. One that a folder has written for both IP versions counts as two.
func (v *View) RulesOf(g SecurityGroup) (all []Rule) {
	seen := map[spec.SecurityRule]bool{}
	for _, written := range g.Block.Rules {
		for _, ipv6 := range []bool{false, true} {
			r := Rule{SecurityRule: written}
			r.CIDR = cmp.Or(r.CIDR, Anywhere(ipv6))
			if seen[r.SecurityRule] || r.Protocol == "icmp" && r.IsIPv6() || r.Protocol == "icmpv6" && !r.IsIPv6() {
				continue
			}
			if r.Group == g.Address { // It may not be in the record yet.
				r.Remote = RemoteGroup{g.ID, g.Name}
			} else if block := v.State.Desired.Index.SecurityGroups[r.Group]; block != nil {
				remote := ItemOf(v, block)
				r.Remote = RemoteGroup{remote.ID, remote.Name}
			}
			_ = json.Unmarshal([]byte(g.Attribute(noteKey(r))), &r.RuleNote) // Most have no note.
			seen[r.SecurityRule], r.ID = true, v.DeriveID(g.ID+" "+r.Key())
			all = append(all, r)
		}
	}
	return all
}

// Rule returns the rule with an id, and its group.
func (v *View) Rule(id string) (Rule, SecurityGroup, error) {
	for _, g := range v.AllSecurityGroups() {
		for _, r := range v.RulesOf(g) {
			if r.ID == id {
				return r, g, nil
			}
		}
	}
	return Rule{}, SecurityGroup{}, Missing("Security group rule", id)
}

// AddRules adds rules to a group, all or none, and sets their ids. They reach its servers afterwards.
func (v *View) AddRules(ctx context.Context, group string, rules []Rule) error {
	return v.editGroupWith(ctx, group, func(g SecurityGroup, p *state.Put) ([]state.Put, error) {
		remotes, err := v.resolveRemotes(g, rules)
		if err != nil {
			return nil, err
		}
		return v.putsOfImplied(remotes), v.appendRules(g, p, rules)
	})
}

// resolveRemotes sets the Group of the new rules of g, and returns the other groups that they name.
func (v *View) resolveRemotes(g SecurityGroup, rules []Rule) (others []SecurityGroup, err error) {
	own := *v
	own.Tenant = g.Address.Tenant()
	all := own.SecurityGroups()
	for i := range rules {
		if rules[i].Remote.ID == "" {
			continue
		}
		remote, err := all.Find("Security group", rules[i].Remote.ID)
		if err != nil {
			return nil, err
		}
		rules[i].Group = remote.Address
		if remote.ID != g.ID {
			others = append(others, remote)
		}
	}
	return others, nil
}

// GroupsNaming returns the other groups of g's project whose rules name it.
func (v *View) GroupsNaming(g SecurityGroup) []SecurityGroup {
	return slices.DeleteFunc(v.AllSecurityGroups(), func(other SecurityGroup) bool {
		return other.ID == g.ID || other.Address.Tenant() != g.Address.Tenant() ||
			!slices.Contains(slices.Collect(other.Block.RemoteGroups), g.Address)
	})
}

// putsWithoutRemote returns the edits that remove the rules which name g from the other groups of its project.
func (v *View) putsWithoutRemote(g SecurityGroup) (all []state.Put, err error) {
	for _, other := range v.GroupsNaming(g) {
		p, err := v.putOfGroup(other)
		if err != nil {
			return nil, err
		}
		for _, r := range v.RulesOf(other) {
			if r.Group == g.Address {
				SetAttribute(&p, noteKey(r), "")
			}
		}
		block := p.Block.SecurityGroup
		block.Rules = slices.DeleteFunc(block.Rules, func(r spec.SecurityRule) bool { return r.Group == g.Address })
		p.Action, p.Task = "delete_rule", string(TaskUpdate)
		all = append(all, p)
	}
	return all, nil
}

func (v *View) appendRules(g SecurityGroup, p *state.Put, rules []Rule) error {
	block := p.Block.SecurityGroup
	for i := range rules {
		r := &rules[i]
		r.ID = v.DeriveID(g.ID + " " + r.Key())
		if slices.Contains(block.Rules, r.SecurityRule) {
			return Errorf(Conflict, "Security group rule already exists. Rule id is %s.", r.ID).Because(Duplicate)
		}
		if _, err := spec.ParseSecurityRule(r.String()); err != nil {
			return Errorf(Invalid, "%s", Sentences(err.Error()))
		}
		block.Rules = append(block.Rules, r.SecurityRule)
		if len(block.Rules) > MaxRules {
			return checkRuleCount(len(block.Rules))
		}
		if r.RuleNote != (RuleNote{}) {
			SetRuleNote(p, *r)
		}
	}
	p.Action, p.Task = "add_rule", string(TaskUpdate)
	return checkRuleCount(v.mostRulesWith(g) + len(block.Rules) - len(g.Block.Rules))
}

// mostRulesWith returns the largest number of rules that a server with a group has.
func (v *View) mostRulesWith(g SecurityGroup) (most int) {
	for _, in := range v.membersOf(g.Address) {
		n := 0
		for _, a := range in.SecurityGroups {
			n += len(cmp.Or(v.State.Desired.Index.SecurityGroups[a], &spec.SecurityGroup{}).Rules)
		}
		most = max(most, n)
	}
	return most
}

// DeleteRule removes the rule with an id.
func (v *View) DeleteRule(ctx context.Context, id string) error {
	r, g, err := v.Rule(id)
	if err != nil {
		return err
	}
	return v.editGroup(ctx, g.ID, func(_ SecurityGroup, p *state.Put) error {
		block := p.Block.SecurityGroup
		at := slices.Index(block.Rules, r.SecurityRule)
		if at < 0 {
			return Missing("Security group rule", id)
		}
		block.Rules, p.Action, p.Task = slices.Delete(block.Rules, at, at+1), "delete_rule", string(TaskUpdate)
		SetAttribute(p, noteKey(r), "")
		return nil
	})
}
