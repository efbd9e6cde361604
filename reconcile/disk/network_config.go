package disk

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// networkConfig is the file network-config, which says the same twice. cloud-init 22.2 and later read only Network,
// find each NIC by its MAC, and leave its name alone. Earlier releases would take the keys of version 2 for the names
// of existing devices. They ignore Network if it has siblings, and read version 1, which makes them rename the NICs.
//
// set-name would rename NICs with every release, even in an existing guest whose drive is written again: cloud-init
// applies names at each boot, but writes the configuration only at the first.
type networkConfig struct {
	Version int        `json:"version"`
	Config  []physical `json:"config"`
	Network networkV2  `json:"network"`

	// Ethernets repeats Network's where the first release had them, for scripts in guests. cloud-init ignores it.
	Ethernets map[string]ethernet `json:"ethernets"`
}

// physical is a NIC in version 1.
type physical struct {
	Type    string   `json:"type"`
	Name    string   `json:"name"`
	MAC     string   `json:"mac_address"`
	MTU     int      `json:"mtu,omitempty"`
	Subnets []subnet `json:"subnets"`
}

type subnet struct {
	Type    string   `json:"type"`
	Address string   `json:"address,omitempty"`
	Gateway string   `json:"gateway,omitempty"`
	DNS     []string `json:"dns_nameservers,omitempty"`
	Metric  int      `json:"metric,omitempty"`

	Routes []subnetRoute `json:"routes,omitempty"`
}

// subnetRoute is a static route in version 1.
type subnetRoute struct {
	To     string `json:"destination"`
	Via    string `json:"gateway"`
	Metric int    `json:"metric,omitempty"`
}

// physical returns the NIC in version 1. e is the same in version 2.
func (n GuestNIC) physical(name string, e ethernet) physical {
	out := physical{Type: "physical", Name: name, MAC: e.Match.MAC, MTU: e.MTU}
	for _, part := range n.subnets() {
		s := subnet{Type: "dhcp4"}
		if part.address.IsValid() {
			s.Type, s.Address = "static", part.address.String()
		} else if e.Overrides != nil {
			s.Metric = e.Overrides.RouteMetric
		}
		for _, r := range part.routes {
			if r.To.Bits() == 0 {
				s.Gateway = r.Via.String()
			} else if r.Via.Is4() { // With an IPv6 route, cloud-init 20.4 fails to write any network script.
				s.Routes = append(s.Routes, subnetRoute{r.To.String(), r.Via.String(), r.Metric})
			}
		}
		out.Subnets = append(out.Subnets, s)
	}
	if e.Nameservers != nil {
		out.Subnets[0].DNS = e.Nameservers.Addresses
	}
	return out
}

// guestSubnet is one address of a NIC, or DHCP if that is zero, with the routes that go out from it.
type guestSubnet struct {
	address netip.Prefix
	routes  []Route
}

// subnets returns the NIC's addresses. The first of each family has that family's routes.
func (n GuestNIC) subnets() []guestSubnet {
	all := []guestSubnet{{address: n.Address}}
	for _, address := range n.More {
		all = append(all, guestSubnet{address: address})
	}
	var routes []Route
	for _, gateway := range [...]netip.Addr{n.Gateway, n.Gateway6} {
		if gateway.IsValid() {
			routes = append(routes, Route{To: netip.PrefixFrom(gateway, 0).Masked(), Via: gateway})
		}
	}
	for _, r := range append(routes, n.Routes...) {
		at := slices.IndexFunc(all, func(s guestSubnet) bool { return s.address.Addr().Is6() == r.Via.Is6() })
		if at < 0 {
			continue
		}
		// Of cloud-init's renderers only netplan's passes on-link on. The others need a route to the router.
		direct := Route{To: netip.PrefixFrom(r.Via, r.Via.BitLen()), Via: netip.PrefixFrom(r.Via, 0).Masked().Addr()}
		if all[at].needsOnLink(r) && !slices.Contains(all[at].routes, direct) {
			all[at].routes = append(all[at].routes, direct)
		}
		all[at].routes = append(all[at].routes, r)
	}
	return all
}

func (s guestSubnet) needsOnLink(r Route) bool {
	return !r.Via.IsUnspecified() && spec.NeedsOnLink(s.address, r.Via)
}

// ForCloudbaseInit returns the NIC without the extra addresses and gateways that break a Windows guest's setup.
// cloudbase-init deletes all addresses and routes of a family before it sets one, and fails on a gateway outside the
// subnet.
func (n GuestNIC) ForCloudbaseInit() GuestNIC {
	six := slices.IndexFunc(n.More, func(p netip.Prefix) bool { return p.Addr().Is6() })
	if six < 0 || n.Address.Addr().Is6() {
		n.More = nil
	} else {
		n.More = n.More[six : six+1]
		if spec.NeedsOnLink(n.More[0], n.Gateway6) {
			n.Gateway6 = netip.Addr{}
		}
	}
	if spec.NeedsOnLink(n.Address, n.Gateway) {
		n.Gateway = netip.Addr{}
	}
	return n
}

type networkV2 struct {
	Version   int                 `json:"version"`
	Ethernets map[string]ethernet `json:"ethernets"`
}

type ethernet struct {
	Match       match          `json:"match"`
	DHCP4       bool           `json:"dhcp4"`
	Overrides   *dhcpOverrides `json:"dhcp4-overrides,omitempty"`
	Addresses   []string       `json:"addresses,omitempty"`
	Routes      []route        `json:"routes,omitempty"`
	Nameservers *nameservers   `json:"nameservers,omitempty"`
	MTU         int            `json:"mtu,omitempty"`
}

type dhcpOverrides struct {
	RouteMetric int `json:"route-metric"`
}

type match struct {
	MAC string `json:"macaddress"`
}

type route struct {
	To     string `json:"to"`
	Via    string `json:"via"`
	Metric int    `json:"metric,omitempty"`
	OnLink bool   `json:"on-link,omitempty"`
	Scope  string `json:"scope,omitempty"`
}

type nameservers struct {
	Addresses []string `json:"addresses"`
}

// interfaceName matches the names that Linux and netplan accept without quoting.
var interfaceName = lazy.Regexp(`^[a-z][a-z0-9_-]{0,14}$`)

func (c ConfigDrive) networkConfig() (networkConfig, error) {
	ethernets := map[string]ethernet{}
	out := networkConfig{
		Version: 1, Config: []physical{}, Network: networkV2{Version: 2, Ethernets: ethernets}, Ethernets: ethernets,
	}
	names, err := c.interfaceNames()
	if err != nil {
		return out, err
	}
	nics := c.nicsWithDefaultRoutes()
	metric := 0 // metric of the next DHCP default route; static routes have none and so take precedence
	if slices.ContainsFunc(nics, func(n GuestNIC) bool { return n.Gateway.Is4() }) {
		metric = dhcpMetric
	}
	for i, nic := range nics {
		e, err := nic.ethernet()
		if err != nil {
			return networkConfig{}, fmt.Errorf("nic %s: %w", nic.Name, err)
		}
		if e.DHCP4 {
			if metric > 0 {
				e.Overrides = &dhcpOverrides{RouteMetric: metric}
			}
			metric = max(metric, dhcpMetric) + dhcpMetric
		}
		ethernets[names[i]] = e
		out.Config = append(out.Config, nic.physical(names[i], e))
	}
	return out, nil
}

// nicsWithDefaultRoutes returns the NICs with all gateways cleared except the first for IPv4 and the first for IPv6.
// With a second default route of the same metric, a guest would send some or all of its packets to a gateway that can't
// route them.
func (c ConfigDrive) nicsWithDefaultRoutes() []GuestNIC {
	nics := slices.Clone(c.NICs)
	has := map[int]bool{} // by address length in bits
	for i := range nics {
		for _, gateway := range [...]*netip.Addr{&nics[i].Gateway, &nics[i].Gateway6} {
			if family := gateway.BitLen(); has[family] {
				*gateway = netip.Addr{}
			} else if gateway.IsValid() {
				has[family] = true
			}
		}
	}
	return nics
}

// dhcpMetric is the metric that the common Linux network services give to routes from DHCP.
const dhcpMetric = 100

// interfaceNames returns a name for each NIC, using the NIC's own name if that is valid and unique.
func (c ConfigDrive) interfaceNames() ([]string, error) {
	var names []string
	for i, nic := range c.NICs {
		name := nic.Name
		if slices.Contains(names, name) || !interfaceName().MatchString(name) {
			name = fmt.Sprintf("nic%d", i)
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("nic %d: a second interface is named %s", i, name)
		}
		names = append(names, name)
	}
	return names, nil
}

func (n GuestNIC) ethernet() (ethernet, error) {
	mac, err := net.ParseMAC(n.MAC)
	if err != nil {
		return ethernet{}, err
	}
	e := ethernet{Match: match{mac.String()}, MTU: n.MTU, DHCP4: !n.Address.IsValid()}
	for _, part := range n.subnets() {
		if part.address.IsValid() {
			e.Addresses = append(e.Addresses, part.address.String())
		}
		for _, r := range part.routes { // Every renderer understands "0.0.0.0/0", unlike "default".
			out := route{To: r.To.String(), Via: r.Via.String(), Metric: r.Metric, OnLink: part.needsOnLink(r)}
			if r.Via.IsUnspecified() {
				out.Scope = "link" // Linux looks for a router only among such routes.
			}
			e.Routes = append(e.Routes, out)
		}
	}
	if len(n.DNS) > 0 {
		e.Nameservers = &nameservers{}
		for _, server := range n.DNS {
			e.Nameservers.Addresses = append(e.Nameservers.Addresses, server.String())
		}
	}
	return e, nil
}
