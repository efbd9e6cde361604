package lang

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

var securityGroupType = cty.Object(map[string]cty.Type{
	"address": cty.String, "name": cty.String, "description": cty.String,
})

var securityGroupTable = (&table[spec.SecurityGroup]{
	kindName: "security_group",
	doc:      "Firewall rules for the traffic to and from instances.",
	fields: []field[spec.SecurityGroup]{
		nameField(func(g *spec.SecurityGroup) *string { return &g.Name }).withDoc(unshownNameDoc),
		textField("description", func(g *spec.SecurityGroup) *string { return &g.Description }).
			withDoc("description for readers of the spec"),
		sharedField(func(g *spec.SecurityGroup) *spec.Sharing { return &g.Sharing }),
	},
	nested: []nestedBlock[spec.SecurityGroup]{
		ruleBlocks(spec.Ingress, "allows incoming connections; without this block none are allowed"),
		ruleBlocks(spec.Egress, "allows outgoing connections; without this block all are allowed"),
	},
	newValue: func(b *block) spec.SecurityGroup {
		return spec.SecurityGroup{Source: b.source(), Rules: []spec.SecurityRule{{Direction: spec.Egress}}}
	},
	setIdentity: func(g *spec.SecurityGroup, a spec.Address, name string) {
		g.Address, g.Name = a, orDefault(g.Name, name)
	},
	typ: securityGroupType,
	value: func(_ *evaluator, g *spec.SecurityGroup) cty.Value {
		return cty.ObjectVal(map[string]cty.Value{
			"address": str(g.Address), "name": str(g.Name), "description": stringOrNull(g.Description),
		})
	},
}).build("security_group")

// ruleBlock is an ingress or egress block: a rule for each range of ports and each subnet.
type ruleBlock struct {
	protocol string
	ports    []spec.SecurityRule // only the port fields are set
	cidrs    []string
	failed   bool // an error in the block was already reported
}

// newRuleBlock allows everything: one rule for all ports, from anywhere.
func newRuleBlock() ruleBlock {
	return ruleBlock{ports: []spec.SecurityRule{{}}, cidrs: []string{""}}
}

var ruleTable = newBodyTable("rule",
	trackFailure(enumField("protocol", spec.Protocols, nil, func(r *ruleBlock) *string { return &r.protocol })).
		withDefaultDoc("any").withDoc("IP protocol"),
	trackFailure(newField("ports", `list of ports and ranges: [80, "8000-8099"]`, setPorts)).
		withDefaultDoc("any").withDoc("destination ports"),
	trackFailure(newField("cidr_blocks", "list of subnets and addresses", setCIDRBlocks)).
		withDefaultDoc("anywhere, by IPv4 and IPv6").withDoc("remote addresses; an empty list matches nothing"),
)

// trackFailure makes a field set ruleBlock.failed on an error, which suppresses follow-up errors.
func trackFailure(f field[ruleBlock]) field[ruleBlock] {
	set := f.set
	f.set = func(a *arg, r *ruleBlock) {
		set(a, r)
		r.failed = r.failed || a.failed
	}
	return f
}

// ruleBlocks describes the ingress or egress blocks. If any are present, they replace the group's default rules for
// that direction.
func ruleBlocks(d spec.Direction, doc string) nestedBlock[spec.SecurityGroup] {
	clear := func(g *spec.SecurityGroup) {
		g.Rules = slices.DeleteFunc(slices.Clone(g.Rules), func(r spec.SecurityRule) bool { return r.Direction == d })
	}
	return nestBlock(blockInfo{name: string(d), doc: doc}, ruleTable, newRuleBlock, clear,
		func(a *arg, g *spec.SecurityGroup, _ string, b ruleBlock) {
			if b.failed {
				return
			}
			if b.ports[0].FirstPort != 0 && !spec.HasPorts(b.protocol) {
				problem := "Any protocol is allowed here, and ports belong to one"
				if b.protocol != "" {
					problem = b.protocol + " has no ports"
				}
				a.ev.errorOnce(a.rng, "Invalid "+string(d),
					problem+`: write protocol = "tcp" or "udp", or leave out ports.`)
				return
			}
			for _, cidr := range b.cidrs {
				if family := ipVersion(cidr); b.protocol == "icmp" && family == 6 ||
					b.protocol == "icmpv6" && family == 4 {
					a.ev.errorOnce(a.rng, "Invalid "+string(d),
						fmt.Sprintf("%s doesn't go with %s: icmp is of IPv4, icmpv6 of IPv6.", b.protocol, cidr))
					return
				}
				for _, p := range b.ports {
					g.Rules = append(g.Rules, spec.SecurityRule{
						Direction: d, Protocol: b.protocol, FirstPort: p.FirstPort, LastPort: p.LastPort, CIDR: cidr,
					})
				}
			}
		})
}

// ipVersion returns the IP version of cidr, 4 or 6, or 0 if cidr is empty.
func ipVersion(cidr string) int {
	p, err := netip.ParsePrefix(cidr)
	switch {
	case err != nil:
		return 0
	case p.Addr().Is4():
		return 4
	}
	return 6
}

func setPorts(a *arg, b *ruleBlock) {
	list, ok := a.textList()
	if !ok {
		return
	}
	b.ports = make([]spec.SecurityRule, 0, len(list))
	for _, s := range list {
		first, last, err := spec.ParsePorts(s)
		if err != nil {
			a.invalid("%s.", err)
			return
		}
		b.ports = append(b.ports, spec.SecurityRule{FirstPort: first, LastPort: last})
	}
	if len(list) == 0 {
		a.invalid("The list is empty: leave ports out to allow all of them.")
	}
}

// setCIDRBlocks reads cidr_blocks. A bare address counts as a subnet of one address.
func setCIDRBlocks(a *arg, b *ruleBlock) {
	list, ok := a.textList()
	if !ok {
		return
	}
	b.cidrs = make([]string, 0, len(list))
	for _, s := range list {
		if addr, err := netip.ParseAddr(s); err == nil && addr.Zone() == "" {
			if a.checkBareAddress(addr); a.failed {
				return
			}
			s = netip.PrefixFrom(addr, addr.BitLen()).String()
		}
		if a.checkCIDR(s); a.failed {
			return
		}
		b.cidrs = append(b.cidrs, s)
	}
}

// checkBareAddress reports an address without a prefix length that was probably meant as a subnet.
func (a *arg) checkBareAddress(addr netip.Addr) {
	switch text := addr.String(); {
	case addr.IsUnspecified():
		a.invalid("%s alone is an address that nobody has: write \"%s/0\" for everybody.", text, text)
	case addr.Is4() && addr.As4()[3] == 0, strings.HasSuffix(text, "::"):
		a.warn("One address, not a subnet",
			"%s without a length is one address. Write its length, such as \"%s/%d\", if the subnet is meant.",
			text, text, map[bool]int{true: 24, false: 64}[addr.Is4()])
	}
}

func setSecurityGroups(a *arg, i *spec.Instance) {
	vals, ok := a.list()
	if !ok {
		return
	}
	i.SecurityGroups = nil
	for _, v := range vals {
		g, ok := a.referenceValue(v, "security_group")
		if !ok {
			return
		}
		if !slices.Contains(i.SecurityGroups, g) {
			i.SecurityGroups = append(i.SecurityGroups, g)
		}
	}
}

var portSecurityField = newField("port_security", "bool", func(a *arg, n *spec.NIC) {
	on, ok := a.boolean()
	switch {
	case !ok:
	case on:
		n.PortSecurity = spec.PortSecurityOn
	default:
		n.PortSecurity = spec.PortSecurityOff
	}
}).withDefaultDoc("true").
	withDoc("applies the instance's security groups and blocks spoofed source addresses")

var allowedAddressesField = newField("allowed_addresses", "list of addresses", func(a *arg, n *spec.NIC) {
	list, ok := a.textList()
	if !ok {
		return
	}
	for _, s := range list {
		if _, err := netip.ParseAddr(s); err != nil {
			a.invalid("%q isn't an address.%s", s, bareAddressHint(s))
			return
		}
	}
	n.AllowedAddresses = list
}).withDoc("additional source addresses, such as a virtual IP that moves between instances")

// maxSecurityRules limits the rules of an instance, because they are stored in its domain's metadata.
const maxSecurityRules = 150

// checkSecurity refuses more rules than an instance can have.
func (ev *evaluator) checkSecurity(s *spec.Spec) {
	has := make(map[spec.Address]int, len(s.SecurityGroups))
	for i := range s.SecurityGroups {
		has[s.SecurityGroups[i].Address] = len(s.SecurityGroups[i].Rules)
	}
	for i := range s.Instances {
		n := 0
		for _, g := range s.Instances[i].SecurityGroups {
			n += has[g]
		}
		if n > maxSecurityRules {
			ev.errorOnce(ev.attrRange(s.Instances[i].Address, "security_groups"), "Too many rules", fmt.Sprintf(
				"%s has %d rules by its security groups, one for each range of ports and each subnet. "+
					"It can have %d: take larger subnets.",
				s.Instances[i].Address, n, maxSecurityRules))
		}
	}
}
