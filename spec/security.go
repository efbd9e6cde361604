package spec

import (
	"cmp"
	"fmt"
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
	Protocol  string    `json:"protocol,omitempty"`   // one of Protocols; "" is any
	FirstPort int       `json:"first_port,omitempty"` // destination port; 0: any port
	LastPort  int       `json:"last_port,omitempty"`
	CIDR      string    `json:"cidr,omitempty"` // remote subnet; "" is anywhere
}

// Protocols lists the protocols that a rule can name.
var Protocols = []string{"tcp", "udp", "sctp", "icmp", "icmpv6", "esp", "ah"}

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
	if r.CIDR != "" {
		s += " " + r.CIDR
	}
	return s
}

// ParseSecurityRule is the inverse of [SecurityRule.String].
func ParseSecurityRule(s string) (SecurityRule, error) {
	wrong := fmt.Errorf("%q is no rule of a security group", s)
	words := strings.Fields(s)
	if len(words) < 2 || len(words) > 3 {
		return SecurityRule{}, wrong
	}
	r := SecurityRule{Direction: Direction(words[0])}
	protocol, ports, hasPorts := strings.Cut(words[1], "/")
	if protocol != anyProtocol {
		r.Protocol = protocol
	}
	if hasPorts {
		var err error
		if r.FirstPort, r.LastPort, err = ParsePorts(ports); err != nil {
			return SecurityRule{}, fmt.Errorf("%w: %w", wrong, err)
		}
	}
	if len(words) == 3 {
		r.CIDR = words[2]
		if _, err := netip.ParsePrefix(r.CIDR); err != nil {
			return SecurityRule{}, fmt.Errorf("%w: %w", wrong, err)
		}
	}
	known := r.Protocol == "" || slices.Contains(Protocols, r.Protocol)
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
