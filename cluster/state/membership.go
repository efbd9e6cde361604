package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Membership expands the rules that name a security group into rules for the addresses of its members.
//
// Any stack can join a shared group. So an instance admits only the members of its own stack and of the group's.
type Membership struct {
	groups  map[spec.Address]*spec.SecurityGroup
	members map[groupInStack][]netip.Addr
	subnets map[groupInStack][]netip.Prefix // what the stack's instances admit
	rules   map[string][]string             // by stack and list of groups
}

type groupInStack struct {
	group  spec.Address
	tenant string
}

// Membership returns the members that the groups of desired have once the operations are done.
func (s State) Membership(desired *Desired, ops iter.Seq[*Operation]) *Membership {
	m := &Membership{}
	if !desired.Spec.HasRemoteGroups() {
		return m
	}
	m.groups, m.members = desired.Index.SecurityGroups, map[groupInStack][]netip.Addr{}
	m.subnets, m.rules = map[groupInStack][]netip.Prefix{}, map[string][]string{}
	future := map[spec.Address][]NIC{}
	for op := range ops {
		if op.SetsFilters() {
			future[op.Instance] = op.Build.NICs
		} else if op.Action == Shelve {
			future[op.Instance] = nil
		}
	}
	for i := range desired.Spec.Instances {
		in := &desired.Spec.Instances[i]
		nics, changes := future[in.Address]
		if have, ok := s.Instances.Get(string(in.Address)); ok && !changes {
			nics = have.NICs
		}
		for _, group := range in.SecurityGroups {
			m.add(groupInStack{group, in.Address.Tenant()}, nics)
		}
	}
	return m
}

// SetsFilters reports whether the operation gives its instance the traffic filters of Build.
func (op *Operation) SetsFilters() bool {
	return op.Build != nil && slices.Contains([]Action{Create, Redefine, Rewire, RestoreDomain}, op.Action)
}

func (m *Membership) add(to groupInStack, nics []NIC) {
	for _, n := range nics {
		for _, text := range slices.AppendSeq(strings.Fields(n.Allowed), n.IPs) {
			if ip, err := netip.ParseAddr(text); err == nil {
				m.members[to] = append(m.members[to], ip)
			}
		}
	}
}

// RulesOf returns the Security.MemberRules of an instance. Rules beyond the limits are left out, which closes rather
// than opens; exceeded tells of that.
func (m *Membership) RulesOf(in *spec.Instance) (rules []string, exceeded bool) {
	if m.groups == nil || len(in.SecurityGroups) == 0 {
		return nil, false
	}
	key := fmt.Sprint(in.Address.Tenant(), in.SecurityGroups)
	rules, known := m.rules[key]
	if !known {
		rules = slices.Sorted(maps.Keys(m.expand(in)))
		m.rules[key] = rules
	}
	entries, perRule := in.FilterEntries(m.groups)
	room := min(len(rules), spec.MaxMemberRules, max(0, spec.MaxFilterEntries-entries)/max(1, perRule))
	return rules[:room:room], room < len(rules)
}

// expand returns the set of an instance's member rules. It stops at the first beyond the limit.
func (m *Membership) expand(in *spec.Instance) map[string]bool {
	rules := map[string]bool{}
	for _, a := range in.SecurityGroups {
		for _, r := range cmp.Or(m.groups[a], &spec.SecurityGroup{}).Rules {
			for _, subnet := range m.subnetsOf(groupInStack{r.Group, in.Address.Tenant()}) {
				one := r
				if one.Group, one.CIDR = "", subnet.String(); r.FitsVersionOf(one.CIDR) {
					rules[one.String()] = true
				}
				if len(rules) > spec.MaxMemberRules {
					return rules
				}
			}
		}
	}
	return rules
}

func (m *Membership) subnetsOf(g groupInStack) []netip.Prefix {
	if m.subnets[g] == nil && g.group != "" {
		ofOwner := m.members[groupInStack{g.group, g.group.Tenant()}]
		m.subnets[g] = aggregateAddresses(slices.Concat(m.members[g], ofOwner))
	}
	return m.subnets[g]
}

// aggregateAddresses returns the fewest subnets that consist of exactly the addresses.
func aggregateAddresses(all []netip.Addr) (subnets []netip.Prefix) {
	slices.SortFunc(all, netip.Addr.Compare)
	for _, ip := range slices.Compact(all) {
		next := netip.PrefixFrom(ip, ip.BitLen())
		for len(subnets) > 0 {
			last, both := subnets[len(subnets)-1], netip.PrefixFrom(ip, next.Bits()-1).Masked()
			if last == next || last.Bits() != next.Bits() || last.Addr() != both.Addr() {
				break
			}
			subnets, next = subnets[:len(subnets)-1], both
		}
		subnets = append(subnets, next)
	}
	return subnets
}
