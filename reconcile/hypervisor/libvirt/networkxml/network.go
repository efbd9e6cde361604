// Package networkxml reads the definitions of libvirt networks, and works out the edits of their DHCP entries.
package networkxml

import (
	"encoding/xml"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Network is the part of libvirt's <network> that novaplan reads.
type Network struct {
	Bridge struct {
		Name string `xml:"name,attr"`
	} `xml:"bridge"`
	Forward struct {
		Mode string `xml:"mode,attr"`
	} `xml:"forward"`
	Port struct {
		Type string `xml:"type,attr"`
	} `xml:"virtualport"`
	Subnets []subnet `xml:"ip"`
}

type subnet struct {
	Address string  `xml:"address,attr"`
	Netmask string  `xml:"netmask,attr"`
	Prefix  int     `xml:"prefix,attr"`
	Entries []entry `xml:"dhcp>host"`
}

type entry struct {
	MAC  string `xml:"mac,attr"`
	Name string `xml:"name,attr"`
	IP   string `xml:"ip,attr"`
}

// Addresses returns the host's own addresses in the network.
func (n *Network) Addresses() (all []string) {
	for _, s := range n.Subnets {
		all = append(all, s.Address)
	}
	return all
}

// Unfiltered names the technique that keeps libvirt from filtering the network's traffic, or returns "".
func (n *Network) Unfiltered() string {
	switch {
	case n.Port.Type == "openvswitch":
		return "Open vSwitch"
	case n.Forward.Mode == "hostdev":
		return "SR-IOV"
	case n.Bridge.Name == "" && slices.Contains([]string{"bridge", "private", "vepa", "passthrough"}, n.Forward.Mode):
		return "macvtap"
	}
	return ""
}

// HasReservations reports whether one of the DHCP entries is novaplan's.
func (n *Network) HasReservations() bool {
	return slices.ContainsFunc(n.Subnets, func(s subnet) bool { return slices.ContainsFunc(s.Entries, entry.isOurs) })
}

// mark returns the end of the name in novaplan's entry for a MAC. An entry has no room for metadata, and a mark
// elsewhere would not be written together with it. dnsmasq tells the guest only the name's first label. The MAC makes
// the name unique, which libvirt requires, and keeps a copy for another NIC from counting as novaplan's.
func mark(mac string) string {
	return "." + strings.ReplaceAll(strings.ToLower(mac), ":", "") + ".novaplan"
}

func (e entry) isOurs() bool { return e.MAC != "" && strings.HasSuffix(e.Name, mark(e.MAC)) }

func entryOf(r hypervisor.Reservation) entry {
	name := r.Name
	if name == "" || name[0] <= '9' { // libvirt wants a letter first.
		name = "guest-" + name[:min(len(name), 56)]
	}
	return entry{MAC: strings.ToLower(r.MAC), Name: name + mark(r.MAC), IP: r.IP}
}

func (e entry) element() string {
	escape := func(text string) string {
		var out strings.Builder
		_ = xml.EscapeText(&out, []byte(text)) // A strings.Builder never fails.
		return out.String()
	}
	return fmt.Sprintf(`<host mac="%s" name="%s" ip="%s"><lease expiry="%.0f" unit="minutes"/></host>`,
		escape(e.MAC), escape(e.Name), escape(e.IP), hypervisor.ReservedLease.Minutes())
}

func (s subnet) contains(ip string) bool {
	own, bits := net.ParseIP(s.Address).To4(), s.Prefix
	if own == nil {
		return false
	}
	if s.Netmask != "" {
		bits, _ = net.IPMask(net.ParseIP(s.Netmask).To4()).Size()
	} else if bits == 0 {
		bits, _ = own.DefaultMask().Size()
	}
	a, _ := netip.ParseAddr(ip)
	return netip.PrefixFrom(netip.AddrFrom4([4]byte(own)), bits).Contains(a)
}

// Edit adds or deletes one DHCP entry, as virNetworkUpdate does.
type Edit struct {
	Delete bool
	Subnet int // the index of the <ip> element
	XML    string
	For    hypervisor.Reservation // zero in a deletion
}

// Reserve returns the edits that make want the only entries of novaplan, and what others' entries are in the way of.
// Deletions come first, so that an address can pass from one NIC to another.
func (n *Network) Reserve(want []hypervisor.Reservation) (edits []Edit, hindrances []hypervisor.Hindrance) {
	var others []entry
	wanted, present := map[entry]bool{}, map[entry]bool{}
	for _, r := range want {
		wanted[entryOf(r)] = true
	}
	for i, s := range n.Subnets {
		for _, e := range s.Entries {
			if !e.isOurs() {
				others = append(others, e)
			} else {
				present[e] = true
				if !wanted[e] {
					edits = append(edits, Edit{Delete: true, Subnet: i, XML: e.element()})
				}
			}
		}
	}
	for _, r := range want {
		e := entryOf(r)
		at := slices.IndexFunc(n.Subnets, func(s subnet) bool { return s.contains(r.IP) })
		other := slices.IndexFunc(others, func(o entry) bool { return o.IP == e.IP || strings.EqualFold(o.MAC, e.MAC) })
		switch {
		case present[e]:
		case at < 0:
			hindrances = append(hindrances, hypervisor.Hindrance{Reservation: r, Why: "it has no such subnet; " +
				`write its subnet as the cidr, or dhcp = "dnsmasq" if it has none`})
		case other < 0:
			edits = append(edits, Edit{Subnet: at, XML: e.element(), For: r})
		case others[other].IP != e.IP || !strings.EqualFold(others[other].MAC, e.MAC):
			o := others[other]
			hindrances = append(hindrances, hypervisor.Hindrance{Reservation: r, Why: fmt.Sprintf(
				"an entry that novaplan didn't make gives %s to %s; write another fixed_ip, or delete that entry with "+
					"virsh net-update", o.IP, strings.TrimSpace(o.MAC+" "+o.Name))})
		}
	}
	return edits, hindrances
}
