package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// SecurityGroup is a named set of rules for the inbound and outbound traffic of an instance, as in Neutron. Traffic
// passes only if a rule in one of the instance's groups allows it, or if it is a reply to such traffic.
type SecurityGroup struct {
	Address     Address        `json:"address"`
	Name        string         `json:"name"`
	Source      Source         `json:"source,omitzero"`
	Description string         `json:"description,omitempty"`
	Rules       []SecurityRule `json:"rules,omitempty"`
	Sharing     Sharing        `json:"sharing,omitempty"`
}

// Direction is the direction of traffic, seen from the instance.
type Direction string

// The directions of a rule.
const (
	Ingress Direction = "ingress"
	Egress  Direction = "egress"
)

// SecurityRule allows one kind of traffic.
type SecurityRule struct {
	Direction Direction `json:"direction"`
	Protocol  string    `json:"protocol,omitempty"`   // one of Protocols, or the number of another; "" is any
	FirstPort int       `json:"first_port,omitempty"` // destination port; 0: any port
	LastPort  int       `json:"last_port,omitempty"`
	CIDR      string    `json:"cidr,omitempty"` // remote subnet; "" is anywhere
	ICMP      string    `json:"icmp,omitempty"` // see FormatICMP; "" is any message
	// Group narrows the remote side to the members of a security group. CIDR then selects only an IP version.
	Group Address `json:"group,omitempty"`
}

// RenameRemoteGroups changes the groups that the rules name, in a copy of the rules.
func (g *SecurityGroup) RenameRemoteGroups(now func(Address) Address) {
	g.Rules = copyOnEdit(g.Rules, func(r *SecurityRule) bool {
		was := r.Group
		if was != "" {
			r.Group = now(was)
		}
		return r.Group != was
	})
}

// RemoteGroups yields the group of each rule that names one.
func (g *SecurityGroup) RemoteGroups(yield func(Address) bool) {
	for i := range g.Rules {
		if a := g.Rules[i].Group; a != "" && !yield(a) {
			return
		}
	}
}

// Protocols lists the protocols that a rule holds by name.
var Protocols = []string{"tcp", "udp", "sctp", "icmp", "icmpv6", "esp", "ah"}

// protocolNumbers has IANA's numbers by the names that Neutron knows.
var protocolNumbers = map[string]uint64{
	"icmp": 1, "igmp": 2, "ipip": 4, "tcp": 6, "egp": 8, "udp": 17, "dccp": 33, "ipv6-encap": 41, "rsvp": 46,
	"gre": 47, "esp": 50, "ah": 51, "icmpv6": 58, "ipv6-icmp": 58, "ospf": 89, "vrrp": 112, "pgm": 113, "sctp": 132,
	"udplite": 136,
}

// ProtocolNames lists the names that ParseProtocol knows.
func ProtocolNames() []string { return slices.Sorted(maps.Keys(protocolNumbers)) }

// ParseProtocol returns the value of SecurityRule.Protocol for a name, or for a number from 1 to 255.
func ParseProtocol(s string) (protocol string, ok bool) {
	number, err := strconv.ParseUint(s, 10, 8)
	if err != nil {
		number = protocolNumbers[s]
	}
	for _, name := range Protocols {
		if protocolNumbers[name] == number {
			return name, true
		}
	}
	return strconv.FormatUint(number, 10), number != 0
}

// IsNumbered reports whether the rule's protocol is a number.
func (r SecurityRule) IsNumbered() bool { return r.Protocol != "" && r.Protocol[0] <= '9' }

// IsICMP reports whether a protocol has ICMP's types and codes.
func IsICMP(protocol string) bool { return protocol == "icmp" || protocol == "icmpv6" }

// AnyICMP stands for all types or codes of ICMP, as in EC2.
const AnyICMP = -1

// FormatICMP returns the value of SecurityRule.ICMP: "8" for a type, or "3/4" with a code.
func FormatICMP(typ, code int) (string, error) {
	switch {
	case min(typ, code) < AnyICMP || typ > 254 || code > 255: // iptables takes type 255 for any.
		return "", errors.New("an ICMP type is from 0 to 254, and a code from 0 to 255")
	case typ == AnyICMP && code != AnyICMP:
		return "", errors.New("an ICMP code needs a type")
	case typ == AnyICMP:
		return "", nil
	case code == AnyICMP:
		return strconv.Itoa(typ), nil
	}
	return fmt.Sprintf("%d/%d", typ, code), nil
}

// TypeAndCode is the inverse of FormatICMP.
func (r SecurityRule) TypeAndCode() (typ, code int) {
	typ, code = AnyICMP, AnyICMP
	_, _ = fmt.Sscanf(r.ICMP, "%d/%d", &typ, &code) // Either may be missing.
	return typ, code
}

// FitsVersionOf reports whether the rule's protocol and subnet go with the IP version of a subnet or address.
func (r SecurityRule) FitsVersionOf(subnet string) bool {
	ipv6 := strings.Contains(subnet, ":")
	return (r.CIDR == "" || strings.Contains(r.CIDR, ":") == ipv6) &&
		(!IsICMP(r.Protocol) || (r.Protocol == "icmpv6") == ipv6)
}

// HasPorts reports whether a protocol has port numbers.
func HasPorts(protocol string) bool {
	return protocol == "tcp" || protocol == "udp" || protocol == "sctp"
}

// anyProtocol is the text form of a rule's empty Protocol.
const anyProtocol = "any"

// String returns the rule in the form that the record stores: "ingress tcp/80-89 10.0.0.0/8", "egress any".
func (r SecurityRule) String() string {
	s := string(r.Direction) + " " + cmp.Or(r.Protocol, anyProtocol)
	if r.FirstPort > 0 {
		s += "/" + strconv.Itoa(r.FirstPort)
		if r.LastPort != r.FirstPort {
			s += "-" + strconv.Itoa(r.LastPort)
		}
	}
	if r.ICMP != "" {
		s += "/" + r.ICMP
	}
	if r.CIDR != "" {
		s += " " + r.CIDR
	}
	if r.Group != "" {
		s += " group " + string(r.Group)
	}
	return s
}

// ParseSecurityRule is the inverse of [SecurityRule.String].
func ParseSecurityRule(s string) (SecurityRule, error) {
	wrong := fmt.Errorf("%q is no rule of a security group", s)
	s, group, _ := strings.Cut(s, " group ")
	words := strings.Fields(s)
	if len(words) < 2 || len(words) > 3 {
		return SecurityRule{}, wrong
	}
	r := SecurityRule{Direction: Direction(words[0]), Group: Address(group)}
	protocol, ports, hasPorts := strings.Cut(words[1], "/")
	if protocol != anyProtocol {
		r.Protocol = protocol
	}
	if hasPorts && IsICMP(protocol) {
		r.ICMP, hasPorts = ports, false
		if text, _ := FormatICMP(r.TypeAndCode()); text != ports || text == "" {
			return SecurityRule{}, wrong
		}
	}
	if hasPorts {
		var err error
		r.FirstPort, r.LastPort, err = ParsePorts(ports)
		if err != nil {
			return SecurityRule{}, fmt.Errorf("%w: %w", wrong, err)
		}
	}
	if len(words) == 3 {
		r.CIDR = words[2]
		if _, err := netip.ParsePrefix(r.CIDR); err != nil {
			return SecurityRule{}, fmt.Errorf("%w: %w", wrong, err)
		}
	}
	canonical, known := ParseProtocol(protocol)
	known = protocol == anyProtocol || known && canonical == protocol
	if r.Direction != Ingress && r.Direction != Egress || !known || hasPorts && !HasPorts(r.Protocol) {
		return SecurityRule{}, wrong
	}
	return r, nil
}

// ParsePorts reads a port, or the first and last one of a range: "443", "8000-8099".
func ParsePorts(s string) (first, last int, err error) {
	from, to, isRange := strings.Cut(s, "-")
	if !isRange {
		to = from
	}
	for _, end := range []struct {
		text string
		port *int
	}{{from, &first}, {to, &last}} {
		n, err := strconv.ParseUint(strings.TrimSpace(end.text), 10, 16)
		if err != nil || n == 0 {
			return 0, 0, fmt.Errorf("%q is no port: ports are from 1 to 65535", end.text)
		}
		*end.port = int(n)
	}
	if last < first {
		return 0, 0, fmt.Errorf("the first port of %q is behind the last", s)
	}
	return first, last, nil
}
