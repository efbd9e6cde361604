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
	ID string
}

// RuleNote is what a client has said about a rule and expects to read again, although no host needs it.
type RuleNote struct {
	Description string `json:"description,omitempty"`
	Spelling    string `json:"spelling,omitempty"` // of the protocol, such as "6" for tcp
	NamesSubnet bool   `json:"subnet,omitempty"`   // it was named even if it is anywhere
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
func noteKey(r spec.SecurityRule) string { return "rule " + r.String() }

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
			_ = json.Unmarshal([]byte(g.Attribute(noteKey(r.SecurityRule))), &r.RuleNote) // Most have no note.
			seen[r.SecurityRule], r.ID = true, v.DeriveID(g.ID+" "+r.String())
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
	return v.editGroup(ctx, group, func(g SecurityGroup, p *state.Put) error {
		block := p.Block.SecurityGroup
		for i := range rules {
			r := &rules[i]
			if r.ID = v.DeriveID(g.ID + " " + r.String()); slices.Contains(block.Rules, r.SecurityRule) {
				return Errorf(Conflict, "Security group rule already exists. Rule id is %s.", r.ID).Because(Duplicate)
			}
			if _, err := spec.ParseSecurityRule(r.String()); err != nil {
				return Errorf(Invalid, "%s", Sentences(err.Error()))
			}
			if block.Rules = append(block.Rules, r.SecurityRule); len(block.Rules) > MaxRules {
				return checkRuleCount(len(block.Rules))
			}
			if r.RuleNote != (RuleNote{}) {
				note, _ := json.Marshal(r.RuleNote) // strings always encode
				SetAttribute(p, noteKey(r.SecurityRule), string(note))
			}
		}
		p.Action, p.Task = "add_rule", string(TaskUpdate)
		return checkRuleCount(v.mostRulesWith(g) + len(rules))
	})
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
		SetAttribute(p, noteKey(r.SecurityRule), "")
		return nil
	})
}
