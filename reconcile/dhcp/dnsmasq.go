package dhcp

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// header begins every file, and tells it from the files of others.
const header = "# Written by novaplan from its record. Edits are overwritten.\n"

// Files returns a configuration of dnsmasq for each network with dhcp = "dnsmasq", by the name of its file. Each is
// for a process of its own, because the subnets of networks may overlap.
func Files(st state.State) map[string][]byte {
	if !st.Whole().UsesDHCP(spec.DHCPDnsmasq) {
		return nil
	}
	l := newLeases(st, spec.DHCPDnsmasq)
	l.addRewired(func(*state.Instance) bool { return true })
	for _, in := range st.Instances.All() {
		l.addGuest(in, in.NICs)
	}
	l.addPorts()
	files := map[string][]byte{}
	for i := range st.Whole().Networks {
		n := &st.Whole().Networks[i]
		if subnet, _ := netip.ParsePrefix(n.CIDR); n.DHCP == spec.DHCPDnsmasq && subnet.Addr().Is4() {
			files[fileName(n)] = configure(n, subnet.Masked(), l.on[n.Address])
		}
	}
	return files
}

// unsafeInName matches what a file or an instance of a systemd unit shouldn't have in its name.
var unsafeInName = lazy.Regexp(`^[.-]|[^A-Za-z0-9_.-]+`)

// fileName returns the name of a network's file. That of a VLAN is known before a project makes the network.
func fileName(n *spec.Network) string {
	if n.SegmentationID != 0 {
		return fmt.Sprintf("vlan.%d.conf", n.SegmentationID)
	}
	const longest = 100
	name := strings.TrimPrefix(string(n.Address), "network.")
	if safe := unsafeInName().ReplaceAllString(name, "_"); safe != name || len(name) > longest {
		name = fmt.Sprintf("%.*s.%.4x", longest, safe, sha256.Sum256([]byte(name)))
	}
	return name + ".conf"
}

// configure returns the file of one network. packaging/run-dnsmasq reads its dhcp-range and dhcp-host lines too.
func configure(n *spec.Network, subnet netip.Prefix, all []lease) []byte {
	var out bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
	line("%s# %.200q", header, n.Address)
	// Guests outlast a day without a server, and yet hear of changes within minutes.
	line("dhcp-range=%s,static,%s,24h", subnet.Addr(), net.IP(net.CIDRMask(subnet.Bits(), 32)))
	line("dhcp-option=option:T1,300\ndhcp-option=option:T2,600")
	line("dhcp-ignore=tag:!known\ndhcp-ignore-names\ndhcp-lease-max=%d", max(1000, 2*len(all)))
	// An option without a value keeps dnsmasq from naming itself.
	line("dhcp-option=option:router")
	if gateway, _ := netip.ParseAddr(n.Gateway); gateway.Is4() {
		line("dhcp-option=tag:routed,option:router,%s", gateway)
	}
	line("dhcp-option=option:dns-server%s", values(n.DHCPNameServers()))
	// A guest that is told routes ignores the router, so they include the default route.
	if routes := n.DHCPRoutes(n.Gateway); len(routes) > 1 || len(n.DHCPRoutes("")) > 0 {
		line("dhcp-option=tag:routed,option:classless-static-route%s", routeValues(routes))
	}
	if routes := n.DHCPRoutes(""); len(routes) > 0 {
		line("dhcp-option=tag:!routed,option:classless-static-route%s", routeValues(routes))
	}
	if n.MTU != 0 {
		line("dhcp-option-force=option:mtu,%d", n.MTU)
	}
	slices.SortFunc(all, func(a, b lease) int { return cmp.Compare(a.mac, b.mac) })
	for _, l := range all {
		tag, routed := "nic-"+strings.ReplaceAll(l.mac, ":", ""), ""
		if l.routed {
			routed = ",set:routed"
		}
		line("\n# %.200q\ndhcp-host=%s,%s,id:*,set:%s%s", l.owner, l.mac, l.ip, tag, routed)
		if l.name == "" {
			continue
		}
		// In dhcp-host, a name such as "ignore" or "12h" would be a keyword.
		line(`dhcp-option=tag:%s,12,"%s"`, tag, l.hostName())
		// A tenant must not choose what a name means to others. dnsmasq takes digits for an address or a lifetime.
		if l.owner.Tenant() == n.Address.Tenant() && strings.Trim(l.name, "0123456789.") != "" {
			line("host-record=%s,%s", l.name, l.ip)
		}
	}
	return out.Bytes()
}

func routeValues(routes []spec.StaticRoute) string {
	pairs := make([]string, len(routes))
	for i, r := range routes {
		pairs[i] = r.To + "," + r.Via
	}
	return values(pairs)
}

// values returns as many values as fit an option, each after a comma. dnsmasq wouldn't start with more.
func values(all []string) string {
	return strings.Join(append([]string{""}, all[:min(len(all), spec.MaxDHCPValues)]...), ",")
}
