// Package dhcp tells stock DHCP servers the addresses in the record. [WriteFiles] writes a configuration of dnsmasq for
// each network, on every member. A [Keeper] maintains the entries in the libvirt networks of hosts, on the leader.
//
// Both derive everything from the record, so no work is lost with a leader.
package dhcp

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// lease is what a NIC is told. Its texts are in canonical form, and so safe in any file.
type lease struct {
	mac, ip string
	name    string       // the guest's host name; "" for a port without a server
	owner   spec.Address // the instance or port
	// routed is set if the NIC carries the guest's default route. As on a config drive, that is the first one whose
	// network has a gateway.
	routed bool
}

// leases holds the leases of the networks with one kind of server. A MAC or address is leased once on each network.
type leases struct {
	st     state.State
	server spec.DHCPServer
	on     map[spec.Address][]lease
	taken  map[[2]string]bool
}

func newLeases(st state.State, server spec.DHCPServer) *leases {
	return &leases{st: st, server: server, on: map[spec.Address][]lease{}, taken: map[[2]string]bool{}}
}

// addRewired adds the NICs that running operations are plugging in. It comes before addGuest, because a NIC that keeps
// its MAC must be told its new address.
func (l *leases) addRewired(isWanted func(*state.Instance) bool) {
	for op := range l.st.Open() {
		if op.Action != state.Rewire || op.Phase != state.Running {
			continue
		}
		if in, ok := l.st.Instances.Get(string(op.Instance)); ok && isWanted(in) {
			l.addGuest(in, op.Build.NICs)
		}
	}
}

func (l *leases) addGuest(in *state.Instance, nics []state.NIC) {
	routed := slices.IndexFunc(nics, func(nic state.NIC) bool {
		n := l.st.Desired.Index.Networks[nic.Network]
		return n != nil && strings.Contains(n.Gateway, ".") && nic.IP != "" && !nic.HasIP(n.Gateway)
	})
	for i, nic := range nics {
		if n := l.st.Desired.Index.Networks[nic.Network]; n != nil && n.DHCP == l.server {
			name := cmp.Or(in.ComputerName, spec.ValidGuestName(spec.GuestName(in.Name)))
			l.add(n, lease{mac: nic.MAC, ip: nic.IP, name: name, owner: in.Address, routed: i == routed})
		}
	}
}

// addPorts adds the ports that clients have made, apart from those of the guests that were added.
func (l *leases) addPorts() {
	for _, o := range l.st.Objects.All() {
		if o.Address.Kind() != state.PortKind {
			continue
		}
		if n := l.st.Desired.Index.Networks[spec.Address(o.Attributes[state.PortNetwork])]; n != nil && n.DHCP == l.server {
			ip := o.Attributes[state.PortIP]
			l.add(n, lease{mac: o.Attributes[state.PortMAC], ip: ip, owner: o.Address, routed: !n.IsGateway(ip)})
		}
	}
}

func (l *leases) add(n *spec.Network, one lease) {
	mac, _ := net.ParseMAC(one.mac)
	ip, _ := netip.ParseAddr(one.ip)
	one.mac, one.ip = mac.String(), ip.String()
	byMAC, byIP := [2]string{string(n.Address), one.mac}, [2]string{string(n.Address), one.ip}
	if len(mac) == 6 && ip.Is4() && n.Contains(one.ip) && !l.taken[byMAC] && !l.taken[byIP] {
		l.taken[byMAC], l.taken[byIP] = true, true
		l.on[n.Address] = append(l.on[n.Address], one)
	}
}

// hostName returns the first label of the guest's name.
func (l lease) hostName() string {
	label, _, _ := strings.Cut(l.name, ".")
	return label
}
