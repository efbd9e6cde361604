package disk

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// ErrSource means that a tenant's URL leads to a place that the server doesn't fetch from.
var ErrSource = errors.New("not allowed by image_sources in the servers' configuration")

// SourceRule is one entry of image_sources. It has either a name or a prefix.
type SourceRule struct {
	deny   bool
	name   string // a host name, "*.domain", or one of the words below
	prefix netip.Prefix
	port   uint16 // 0 is any
}

// The words of image_sources.
const (
	anySource    = "*"
	publicSource = "public"
	proxySource  = "proxy" // any name that goes through the proxy, which is then trusted to check where it leads
)

var sourceName = lazy.Regexp(`^(\*|(\*\.)?([a-z0-9_-]+\.)*[a-z][a-z0-9_-]*)$`)

// ParseSourceRule reads an entry of image_sources.
func ParseSourceRule(text string) (rule SourceRule, err error) {
	rest, deny := strings.CutPrefix(text, "!")
	rule.deny = deny
	if host, port, err := net.SplitHostPort(rest); err == nil && parsePort(port) != 0 {
		rest, rule.port = host, parsePort(port)
	}
	if ip, err := netip.ParseAddr(rest); err == nil {
		rule.prefix = netip.PrefixFrom(plainAddress(ip), plainAddress(ip).BitLen())
	} else if prefix, err := netip.ParsePrefix(rest); err == nil {
		rule.prefix = prefix.Masked()
	} else {
		rule.name = plainName(rest)
		if !sourceName().MatchString(rule.name) {
			return rule, fmt.Errorf(`%q: want a host name, "*.domain", an address or a CIDR range, with or without a `+
				`port, or "*", "public" or "proxy"`, text)
		}
	}
	return rule, nil
}

// String returns the rule in one spelling for all that ParseSourceRule accepts.
func (r SourceRule) String() string {
	text := r.name
	if text == "" {
		text = r.prefix.String()
	}
	if r.port != 0 {
		text = net.JoinHostPort(text, strconv.Itoa(int(r.port)))
	}
	if r.deny {
		return "!" + text
	}
	return text
}

// parsePort returns 0 for an invalid port.
func parsePort(text string) uint16 {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return uint16(n)
}

func plainName(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

var (
	nat64      = netip.MustParsePrefix("64:ff9b::/96")
	sixToFour  = netip.MustParsePrefix("2002::/16")
	carrierNAT = netip.MustParsePrefix("100.64.0.0/10")
	// localRanges mean this machine or its link. The last three are the metadata services outside link-local ranges.
	localRanges = parsePrefixes("0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/3 ::/96 fe80::/10 ff00::/8 " +
		"fd00:ec2::/32 100.100.100.200/32 168.63.129.16/32")
)

func parsePrefixes(list string) (all []netip.Prefix) {
	for text := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

// plainAddress returns an address without its zone, or the IPv4 address that it stands for.
func plainAddress(ip netip.Addr) netip.Addr {
	ip = ip.WithZone("").Unmap()
	switch raw := ip.As16(); {
	case nat64.Contains(ip):
		return netip.AddrFrom4([4]byte(raw[12:]))
	case sixToFour.Contains(ip):
		return netip.AddrFrom4([4]byte(raw[2:6]))
	}
	return ip
}

// destination is where a request goes.
type destination struct {
	name    string     // "" if the URL has an address
	ip      netip.Addr // zero while the name isn't resolved
	port    uint16
	proxied bool
}

// matches reports whether a rule is about a destination. It is false if that depends on an unknown address.
func (r SourceRule) matches(d destination) bool {
	switch {
	case r.port != 0 && r.port != d.port:
		return false
	case r.name == "":
		return r.prefix.Contains(d.ip)
	case r.name == anySource:
		return d.ip.IsValid() || r.deny
	case r.name == publicSource:
		return d.ip.IsGlobalUnicast() && !d.ip.IsPrivate() && !carrierNAT.Contains(d.ip)
	case r.name == proxySource:
		return d.proxied && d.name != ""
	case strings.HasPrefix(r.name, "*."):
		return strings.HasSuffix(d.name, r.name[1:])
	}
	return r.name == d.name
}

// mayMatch reports whether a rule can match once the destination's name is resolved here.
func (r SourceRule) mayMatch(d destination) bool {
	return !d.ip.IsValid() && !d.proxied && (r.port == 0 || r.port == d.port) &&
		(r.name == "" || r.name == anySource || r.name == publicSource)
}

// decide returns nil if the rules allow a destination. fleet holds the addresses of hosts and members. Those and the
// local ranges are opened only by a rule that covers nothing else. A name never does: others may control its address.
func decide(rules []SourceRule, fleet []netip.Addr, d destination) error {
	d.ip = plainAddress(d.ip)
	shown := net.JoinHostPort(cmp.Or(d.name, d.ip.String()), strconv.Itoa(int(d.port)))
	what, leastBits := "", -1
	if i := slices.IndexFunc(localRanges, func(p netip.Prefix) bool { return p.Contains(d.ip) }); i >= 0 {
		what, leastBits = "a loopback or link-local address", localRanges[i].Bits()
	} else if slices.Contains(fleet, d.ip) {
		what, leastBits = "a host or server of the fleet", d.ip.BitLen()
	}
	allowed := false
	for _, r := range rules {
		if r.deny && r.matches(d) {
			return fmt.Errorf("%s is %w", shown, ErrSource)
		}
		allowed = allowed || !r.deny && (r.matches(d) && r.prefix.Bits() >= leastBits || r.mayMatch(d))
	}
	switch {
	case allowed:
		return nil
	case what != "":
		return fmt.Errorf("%s is %s, which is %w unless that lists the address", shown, what, ErrSource)
	case d.proxied && d.name != "":
		return fmt.Errorf(`%s is behind a proxy, which is %w unless that lists the name or "proxy"`, shown, ErrSource)
	}
	return fmt.Errorf("%s is %w", shown, ErrSource)
}
