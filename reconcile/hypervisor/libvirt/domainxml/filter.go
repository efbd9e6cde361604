package domainxml

import (
	"encoding/xml"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// FilterPrefix begins the names of all network filters of a domain.
func FilterPrefix(domain string) string { return "np-" + domain + "-" }

// FilterName is that of the network filter of one NIC. It never changes, so that other rules are only another content.
func FilterName(domain, mac string) string {
	return FilterPrefix(domain) + strings.ReplaceAll(strings.ToLower(mac), ":", "")
}

// networkFilter is libvirt's <filter>. Each rule is of one of two layers, which a packet passes one after the other: by
// MAC, ARP and IP (ebtables), then with the state of its connection (iptables). Within a layer the lowest priority is
// first, and what no rule is about passes.
type networkFilter struct {
	XMLName xml.Name `xml:"filter"`
	Name    string   `xml:"name,attr"`
	Chain   string   `xml:"chain,attr"`
	UUID    string   `xml:"uuid"`
	Rules   []filterRule
}

type filterRule struct {
	XMLName    xml.Name     `xml:"rule"`
	Action     string       `xml:"action,attr"`
	Direction  string       `xml:"direction,attr"` // seen from the guest
	Priority   int          `xml:"priority,attr"`
	StateMatch string       `xml:"statematch,attr,omitempty"`
	Match      *filterMatch // nil: every frame
}

type filterMatch struct {
	XMLName xml.Name
	Attrs   []xml.Attr `xml:",any,attr"`
}

// Priorities.
const (
	priorityMAC     = -900
	priorityAddress = -800
	priorityForged  = -700
	priorityIP      = -600
	priorityOther   = -500
	priorityNetwork = 100
	priorityRules   = 200
	priorityRest    = 900
)

// FilterXML returns the network filter of a NIC that has one. libvirt knows filters by UUID too, so that is made from
// the name.
func FilterXML(domain string, nic hypervisor.NIC) (string, error) {
	name := FilterName(domain, nic.MAC)
	f := networkFilter{
		Name: name, Chain: "root", UUID: uuid.NewSHA1(uuid.NameSpaceURL, []byte(Namespace+"#"+name)).String(),
	}
	f.ownAddresses(nic)
	if nic.Filter.Closed {
		f.network()
		for _, r := range nic.Filter.Rules {
			if err := f.allow(r); err != nil {
				return "", fmt.Errorf("filter of nic %s: %w", nic.MAC, err)
			}
		}
		f.add("drop", "inout", priorityRest, "all")
		f.add("drop", "inout", priorityRest, "all-ipv6")
	}
	text, err := xml.MarshalIndent(f, "", "  ")
	return string(text) + "\n", err
}

func (f *networkFilter) add(action, direction string, priority int, protocol string, attrs ...string) *filterRule {
	match := &filterMatch{XMLName: xml.Name{Local: protocol}}
	for i := 0; i < len(attrs); i += 2 {
		match.Attrs = append(match.Attrs, xml.Attr{Name: xml.Name{Local: attrs[i]}, Value: attrs[i+1]})
	}
	f.Rules = append(f.Rules, filterRule{Action: action, Direction: direction, Priority: priority, Match: match})
	return &f.Rules[len(f.Rules)-1]
}

// ownAddresses drops what the guest sends in the name of others.
func (f *networkFilter) ownAddresses(nic hypervisor.NIC) {
	f.add("drop", "out", priorityMAC, "mac", "match", "no", "srcmacaddr", nic.MAC)
	f.add("drop", "out", priorityMAC, "arp", "match", "no", "arpsrcmacaddr", nic.MAC)
	var v4, v6 bool
	for _, text := range nic.Filter.Addresses {
		addr, err := netip.ParseAddr(text)
		switch {
		case err != nil:
		case addr.Is4():
			v4 = true
			f.add("accept", "out", priorityAddress, "arp", "arpsrcipaddr", text)
			f.add("accept", "out", priorityAddress, "ip", "srcipaddr", text)
		default:
			v6 = true
			f.add("accept", "out", priorityAddress, "ipv6", "srcipaddr", text)
		}
	}
	if v4 { // 0.0.0.0 asks whether an address is free, and for one
		f.add("accept", "out", priorityAddress, "arp", "arpsrcipaddr", "0.0.0.0")
		f.add("accept", "out", priorityAddress, "ip", "srcipaddr", "0.0.0.0", "protocol", "udp", "dstportstart", "67",
			"dstportend", "67")
		f.add("drop", "out", priorityForged, "arp")
		f.add("drop", "out", priorityForged, "ip")
	}
	if v6 {
		f.add("accept", "out", priorityAddress, "ipv6", "srcipaddr", "fe80::", "srcipmask", "10")
		f.add("accept", "out", priorityAddress, "ipv6", "srcipaddr", "::", "srcipmask", "128")
		f.add("drop", "out", priorityForged, "ipv6")
	}
}

// What ICMPv6 does for a network itself: multicast listeners, routers, neighbours. Connection tracking doesn't follow
// it.
var (
	neighbourTypesIn  = []int{130, 131, 132, 134, 135, 136, 143}
	neighbourTypesOut = []int{131, 132, 133, 135, 136, 143}
)

// network lets pass what a closed NIC needs to have an address and to be found, and errors about its connections. What
// is neither IP nor about its addresses doesn't pass: no rule could be about it, and frames with a VLAN's tag would get
// around all rules.
func (f *networkFilter) network() {
	for _, protocol := range []string{"arp", "rarp", "ip", "ipv6"} {
		f.add("accept", "inout", priorityIP, protocol)
	}
	f.Rules = append(f.Rules, filterRule{Action: "drop", Direction: "inout", Priority: priorityOther})
	f.add("accept", "in", priorityNetwork, "udp", "srcportstart", "67", "srcportend", "67", "dstportstart", "68",
		"dstportend", "68")
	f.add("accept", "in", priorityNetwork, "udp-ipv6", "srcportstart", "547", "srcportend", "547", "dstportstart",
		"546", "dstportend", "546")
	f.add("accept", "out", priorityNetwork, "udp", "srcportstart", "68", "srcportend", "68", "dstportstart", "67",
		"dstportend", "67")
	f.add("accept", "out", priorityNetwork, "udp-ipv6", "srcportstart", "546", "srcportend", "546", "dstportstart",
		"547", "dstportend", "547")
	f.add("accept", "inout", priorityNetwork, "icmp", "state", "RELATED")
	f.add("accept", "inout", priorityNetwork, "icmpv6", "state", "RELATED")
	for _, t := range neighbourTypesIn {
		f.add("accept", "in", priorityNetwork, "icmpv6", "type", strconv.Itoa(t)).StateMatch = "false"
	}
	for _, t := range neighbourTypesOut {
		f.add("accept", "out", priorityNetwork, "icmpv6", "type", strconv.Itoa(t)).StateMatch = "false"
	}
}

// allow lets connections pass that a rule is about, and with them their answers.
func (f *networkFilter) allow(r hypervisor.FilterRule) error {
	protocol, direction, side := r.Protocol, "in", "src"
	if protocol == "" {
		protocol = "all"
	}
	if r.IPv6 && protocol != "icmpv6" {
		protocol += "-ipv6"
	}
	if r.Out {
		direction, side = "out", "dst"
	}
	var attrs []string
	if r.Peer != "" {
		peer, err := netip.ParsePrefix(r.Peer)
		if err != nil {
			return err
		}
		if peer.Addr().Is6() != r.IPv6 {
			return fmt.Errorf("%s is of the other family", r.Peer)
		}
		attrs = append(attrs, side+"ipaddr", peer.Addr().String(), side+"ipmask", strconv.Itoa(peer.Bits()))
	}
	if r.FirstPort > 0 {
		attrs = append(attrs, "dstportstart", strconv.Itoa(r.FirstPort), "dstportend", strconv.Itoa(r.LastPort))
	}
	f.add("accept", direction, priorityRules, protocol, attrs...)
	return nil
}

// Refilter returns the interfaces of a running domain whose filter isn't that of its NIC, each as an element of its own
// with that filter. One that isn't ours stays where no other is wanted.
func Refilter(text, domain string, nics []hypervisor.NIC) ([]string, error) {
	marks, err := scan(text)
	if err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	var changed []string
	for _, nic := range nics {
		iface, ok := marks.interfaces[strings.ToLower(nic.MAC)]
		if !ok {
			continue // from its next start
		}
		name := FilterName(domain, nic.MAC)
		ref := ""
		switch {
		case nic.Filter == nil && iface.filterName != name, nic.Filter != nil && iface.filterName == name:
			continue
		case nic.Filter != nil:
			ref = `<filterref filter="` + name + `"/>`
		}
		at := iface.filter
		if !at.there() {
			at = span{iface.end, iface.end}
		}
		changed = append(changed, text[iface.whole.start:at.start]+ref+text[at.end:iface.whole.end])
	}
	return changed, nil
}
