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

// ruleBlock is an ingress or egress block: a rule for each range of ports and each subnet or group.
type ruleBlock struct {
	protocol                      string
	ports                         []spec.SecurityRule // only the port fields are set
	cidrs                         []string            // nil if not written, like groups
	groups                        []spec.Address
	icmpType, icmpCode, ipVersion int
	failed                        bool // an error in the block was already reported
}

// newRuleBlock allows everything: one rule for all ports, from anywhere.
func newRuleBlock() ruleBlock {
	return ruleBlock{ports: []spec.SecurityRule{{}}, icmpType: spec.AnyICMP, icmpCode: spec.AnyICMP}
}

// remoteGroupsType is the type of the attribute in which isSingleGroup counts.
const remoteGroupsType = "list of references to remote security_groups"

var ruleTable = newBodyTable("rule",
	trackFailure(newField("protocol", "name or number", setProtocol)).
		withDefaultDoc("any").withDoc("IP protocol: 1 to 255, or "+joinOr(spec.ProtocolNames())),
	trackFailure(newField("ports", `list of ports and ranges: [80, "8000-8099"]`, setPorts)).
		withDefaultDoc("any").withDoc("destination ports"),
	trackFailure(newField("cidr_blocks", "list of subnets and addresses", setCIDRBlocks)).
		withDefaultDoc("anywhere, by IPv4 and IPv6").withDoc("remote addresses; an empty list matches nothing"),
	trackFailure(newField("security_groups", remoteGroupsType, setRemoteGroups)).
		withDoc("the members of these groups are remote addresses, beside any cidr_blocks"),
	trackFailure(newField("self", "bool", setSelf)).
		withDoc("the same for the members of this group; false alone matches nothing"),
	trackFailure(intField("ip_version", 4, 6, func(r *ruleBlock) *int { return &r.ipVersion })).
		withDefaultDoc("both").withDoc("4 or 6"),
	trackFailure(intField("icmp_type", 0, 254, func(r *ruleBlock) *int { return &r.icmpType })).
		withDefaultDoc("any").withDoc("type of icmp or icmpv6"),
	trackFailure(intField("icmp_code", 0, 255, func(r *ruleBlock) *int { return &r.icmpCode })).
		withDefaultDoc("any").withDoc("code within icmp_type"),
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
			if problem := b.findProblem(); problem != "" {
				a.ev.errorOnce(a.rng, "Invalid "+string(d), problem)
				return
			}
			icmp, _ := spec.FormatICMP(b.icmpType, b.icmpCode) // Both are in range.
			for _, r := range b.remotes() {
				for _, p := range b.ports {
					r.Direction, r.Protocol, r.ICMP = d, b.protocol, icmp
					r.FirstPort, r.LastPort = p.FirstPort, p.LastPort
					g.Rules = append(g.Rules, r)
				}
			}
		})
}

// findProblem explains why the attributes of the block don't go together, or returns "".
func (b *ruleBlock) findProblem() string {
	const portsAdvice = `: write protocol = "tcp" or "udp", or leave out ports.`
	remotes := b.remotes()
	switch hasPorts := b.ports[0].FirstPort != 0; {
	case hasPorts && b.protocol == "":
		return "Any protocol is allowed here, and ports belong to one" + portsAdvice
	case hasPorts && !spec.HasPorts(b.protocol):
		return b.protocol + " has no ports" + portsAdvice
	case b.icmpType == spec.AnyICMP && b.icmpCode != spec.AnyICMP:
		return "icmp_code needs the icmp_type that it belongs to."
	case b.icmpType != spec.AnyICMP && !spec.IsICMP(b.protocol):
		return `icmp_type needs protocol = "icmp" or "icmpv6".`
	case b.ipVersion == 5:
		return "ip_version is 4 or 6."
	case len(remotes)*len(b.ports) > spec.MaxFilterEntries:
		return fmt.Sprintf("This makes %d rules, and an instance can have %d: take larger subnets and ranges of ports.",
			len(remotes)*len(b.ports), maxSecurityRules)
	}
	for _, r := range remotes {
		if r.CIDR != "" && !(spec.SecurityRule{Protocol: b.protocol}).FitsVersionOf(r.CIDR) {
			return fmt.Sprintf("%s doesn't go with %s: icmp is of IPv4, icmpv6 of IPv6.", b.protocol, r.CIDR)
		}
		if b.ipVersion != 0 && b.ipVersion != ipVersion(r.CIDR) {
			return fmt.Sprintf("%s isn't of IPv%d: leave out ip_version.", r.CIDR, b.ipVersion)
		}
	}
	return ""
}

// remotes returns a rule for each remote side, with no other field set.
func (b *ruleBlock) remotes() (all []spec.SecurityRule) {
	anywhere := map[int]string{4: "0.0.0.0/0", 6: "::/0"}[b.ipVersion]
	if b.cidrs == nil && b.groups == nil {
		return []spec.SecurityRule{{CIDR: anywhere}}
	}
	for _, cidr := range b.cidrs {
		all = append(all, spec.SecurityRule{CIDR: cidr})
	}
	for _, group := range b.groups {
		all = append(all, spec.SecurityRule{CIDR: anywhere, Group: group})
	}
	return all
}

// ownGroup stands for a rule's own group until resolveSelf, because the elements of a block share their rules.
const ownGroup spec.Address = "self"

// setSelf names a remote side even if it is false, so that turning it off doesn't open the rule to everybody.
func setSelf(a *arg, b *ruleBlock) {
	if on, ok := a.boolean(); on && ok {
		b.addGroups(ownGroup)
	} else if ok {
		b.addGroups()
	}
}

func setRemoteGroups(a *arg, b *ruleBlock) {
	if groups, ok := a.references("security_group"); ok {
		b.addGroups(groups...)
	}
}

func (b *ruleBlock) addGroups(more ...spec.Address) {
	b.groups = append(append([]spec.Address{}, b.groups...), more...)
}

func resolveSelf(groups []spec.SecurityGroup) []spec.SecurityGroup {
	for i := range groups {
		groups[i].RenameRemoteGroups(func(a spec.Address) spec.Address {
			if a == ownGroup {
				return groups[i].Address
			}
			return a
		})
	}
	return groups
}

// isSingleGroup reports whether b is a security group that isn't evaluated yet, but whose address is known. Rules
// refer to such a group by that alone, so that two groups can name each other.
func (b *block) isSingleGroup() bool {
	return b.kind.name() == "security_group" && b.state != finished && b.repetition() == once
}

// valueSoFar is the value of b, or a stand-in with its address if it isSingleGroup.
func (b *block) valueSoFar(ev *evaluator) cty.Value {
	if !b.isSingleGroup() {
		return b.value(ev)
	}
	return cty.ObjectVal(map[string]cty.Value{
		"address": str(b.address), "name": cty.NullVal(cty.String), "description": cty.NullVal(cty.String),
	})
}

func setProtocol(a *arg, b *ruleBlock) {
	text, ok := a.text()
	if !ok {
		return
	}
	b.protocol, ok = spec.ParseProtocol(text)
	if ok {
		return
	}
	if service, known := services[strings.ToLower(text)]; known {
		a.invalid("%q is a service. Write protocol = %q and ports = [%d].", text, service.protocol, service.port)
		return
	}
	a.invalid(`protocol is a name such as "tcp" or a number from 1 to 255, this is %q.%s Leave it out for all.`,
		text, didYouMean(text, spec.ProtocolNames()))
}

// services are written for protocols, and many are spelt like one that has nothing to do with them: rdp like udp.
var services = map[string]struct {
	protocol string
	port     int
}{
	"ssh": {"tcp", 22}, "sftp": {"tcp", 22}, "smtp": {"tcp", 25}, "http": {"tcp", 80}, "https": {"tcp", 443},
	"imap": {"tcp", 143}, "rdp": {"tcp", 3389}, "dhcp": {"udp", 67}, "ntp": {"udp", 123}, "snmp": {"udp", 161},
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
		if _, ok := spec.ParseSource(s); !ok {
			a.invalid("%q is neither an address nor a subnet.%s", s, sourceHint(s))
			return
		}
	}
	n.AllowedAddresses = list
}).withDoc("further addresses and subnets that the guest may send from, such as a virtual IP or its pods")

var allowField = newField("allow", "list of strings", func(a *arg, n *spec.NIC) {
	list, _ := a.textList()
	for _, s := range list {
		if !slices.Contains(spec.Allowances, s) {
			a.invalid("allow takes %s, this is %q.%s", joinAnd(spec.Allowances), s, didYouMean(s, spec.Allowances))
			return
		}
	}
	n.Allow = slices.Compact(slices.Sorted(slices.Values(list)))
}).withDoc("what the guest may send despite port_security: " + joinAnd(spec.Allowances))

var trustedStacksField = newField("trusted_stacks", "list of stack names", func(a *arg, n *spec.Network) {
	list, _ := a.textList()
	for _, s := range list {
		if err := spec.CheckTenantName(s); err != nil {
			a.invalid("%s.", err)
			return
		}
	}
	n.TrustedStacks = slices.Compact(slices.Sorted(slices.Values(list)))
}).withDoc("other stacks whose NICs may have allow on this network")

// maxSecurityRules limits the rules of an instance, because they are stored in its domain's metadata.
const maxSecurityRules = spec.MaxRules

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
