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
	"github.com/novaplan/novaplan/spec/stack"
)

// Membership expands the rules that name a security group into rules for the addresses of its members.
//
// Any stack can join a shared group. So an instance admits only the members of its own stack and of the group's.
type Membership struct {
	find    func(tenant string) // adds a stack's members, once
	groups  map[spec.Address]*spec.SecurityGroup
	members map[groupInStack][]netip.Prefix
	subnets map[groupInStack][]netip.Prefix // what the stack's instances admit
	rules   map[string][]string             // by stack and list of groups
	counted map[string]int                  // the addresses in members, by stack
	cut     map[groupInStack]bool           // members lacks some, because of maxMemberAddresses
}

// maxMemberAddresses limits a tenant's addresses in the groups that rules name, where each counts once for each group.
// A small spec can make that product huge, and the plans of all stacks compute it.
const maxMemberAddresses = 50_000

type groupInStack struct {
	group  spec.Address
	tenant string
}

// Membership returns the members that the groups of desired have once the operations are done. It looks at
// the instances of a stack only when a rule needs them.
func (s State) Membership(desired *Desired, ops iter.Seq[*Operation]) *Membership {
	m := &Membership{}
	if !desired.Spec.HasRemoteGroups() {
		return m
	}
	m.groups, m.members = desired.Index.SecurityGroups, map[groupInStack][]netip.Prefix{}
	m.subnets, m.rules = map[groupInStack][]netip.Prefix{}, map[string][]string{}
	m.counted, m.cut = map[string]int{}, map[groupInStack]bool{}
	future := map[spec.Address][]NIC{}
	for op := range ops {
		if op.SetsFilters() {
			future[op.Instance] = op.Build.NICs
		} else if op.Action == Shelve {
			future[op.Instance] = nil
		}
	}
	var named map[spec.Address]bool
	isFound := map[string]bool{}
	m.find = func(tenant string) {
		if isFound[tenant] {
			return
		}
		isFound[tenant] = true
		if named == nil {
			named = namedGroups(desired.Spec)
		}
		blocks := stack.Of(desired.Spec.Instances, tenant)
		for i := range blocks {
			in := &blocks[i]
			nics, changes := future[in.Address]
			if have, ok := s.Instances.Get(string(in.Address)); ok && !changes {
				nics = have.NICs
			}
			for _, group := range in.SecurityGroups {
				if named[group] {
					m.add(groupInStack{group, tenant}, nics)
				}
			}
		}
	}
	return m
}

// namedGroups returns the groups whose members a rule admits.
func namedGroups(s *spec.Spec) map[spec.Address]bool {
	named := map[spec.Address]bool{}
	for i := range s.SecurityGroups {
		for a := range s.SecurityGroups[i].RemoteGroups {
			named[a] = true
		}
	}
	return named
}

// SetsFilters reports whether the operation gives its instance the traffic filters of Build.
func (op *Operation) SetsFilters() bool {
	return op.Build != nil && slices.Contains([]Action{Create, Redefine, Rewire, RecreateDomain}, op.Action)
}

func (m *Membership) add(to groupInStack, nics []NIC) {
	for _, n := range nics {
		if to.tenant != "" && m.counted[to.tenant] >= maxMemberAddresses {
			m.cut[to] = true
			return
		}
		for _, text := range slices.AppendSeq(strings.Fields(n.Allowed), n.IPs) {
			// A router may send from all addresses, and its group must not admit everybody for that.
			if source, ok := spec.ParseSource(text); ok && source.Bits() > 0 {
				m.members[to] = append(m.members[to], source)
				m.counted[to.tenant]++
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
	return rules[:room:room], room < len(rules) || len(m.cut) > 0 && m.namesCutGroup(in)
}

func (m *Membership) namesCutGroup(in *spec.Instance) bool {
	for _, a := range in.SecurityGroups {
		for g := range cmp.Or(m.groups[a], &spec.SecurityGroup{}).RemoteGroups {
			if m.cut[groupInStack{g, in.Address.Tenant()}] || m.cut[groupInStack{g, g.Tenant()}] {
				return true
			}
		}
	}
	return false
}

// expand returns the set of an instance's member rules. It stops at the first beyond the limit.
func (m *Membership) expand(in *spec.Instance) map[string]bool {
	rules := map[string]bool{}
	admitted := map[spec.SecurityRule]map[netip.Prefix]bool{} // Groups overlap, and formatting a rule is slow.
	for _, a := range in.SecurityGroups {
		for _, r := range cmp.Or(m.groups[a], &spec.SecurityGroup{}).Rules {
			subnets := subnetsFitting(r, m.subnetsOf(groupInStack{r.Group, in.Address.Tenant()}))
			r.Group, r.CIDR = "", ""
			if admitted[r] == nil {
				admitted[r] = map[netip.Prefix]bool{}
			}
			seen := admitted[r]
			for _, subnet := range subnets {
				if seen[subnet] {
					continue
				}
				seen[subnet], r.CIDR = true, subnet.String()
				rules[r.String()] = true
				if len(rules) > spec.MaxMemberRules {
					return rules
				}
			}
		}
	}
	return rules
}

// subnetsFitting returns those of the sorted subnets that have an IP version of the rule.
func subnetsFitting(r spec.SecurityRule, subnets []netip.Prefix) []netip.Prefix {
	firstIPv6, _ := slices.BinarySearchFunc(subnets, netip.IPv6Unspecified(),
		func(p netip.Prefix, ip netip.Addr) int { return p.Addr().Compare(ip) })
	if !r.FitsVersionOf("::") {
		subnets = subnets[:firstIPv6]
	}
	if !r.FitsVersionOf("0.0.0.0") {
		subnets = subnets[firstIPv6:]
	}
	return subnets
}

func (m *Membership) subnetsOf(g groupInStack) []netip.Prefix {
	if m.subnets[g] == nil && g.group != "" {
		m.find(g.tenant)
		m.find(g.group.Tenant())
		ofOwner := m.members[groupInStack{g.group, g.group.Tenant()}]
		m.subnets[g] = aggregateAddresses(slices.Concat(m.members[g], ofOwner))
	}
	return m.subnets[g]
}

// aggregateAddresses returns the fewest subnets that consist of exactly the addresses of all.
func aggregateAddresses(all []netip.Prefix) (subnets []netip.Prefix) {
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	for _, next := range all {
		if len(subnets) > 0 && subnets[len(subnets)-1].Contains(next.Addr()) {
			continue
		}
		for len(subnets) > 0 {
			last, both := subnets[len(subnets)-1], netip.PrefixFrom(next.Addr(), next.Bits()-1).Masked()
			if last.Bits() != next.Bits() || last.Addr() != both.Addr() {
				break
			}
			subnets, next = subnets[:len(subnets)-1], both
		}
		subnets = append(subnets, next)
	}
	return subnets
}
