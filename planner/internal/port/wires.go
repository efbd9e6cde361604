package port

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// wires knows which network blocks lead to the same bridge or device, and which addresses the hosts have there.
type wires struct {
	hosts     []spec.Host
	seen      *observed.Fleet
	reachedAt map[string]bool          // the names and addresses in host blocks
	owners    map[string][]hostLink    // by IP address
	users     map[string][]user        // by IP address
	connected map[[2]spec.Address]bool // the results of connect that took a look at all hosts
}

type hostLink struct {
	host *spec.Host
	link observed.Link
}

// user is a NIC of a domain that is seen to use an address.
type user struct {
	host   *spec.Host
	domain *observed.Domain
	plug   observed.Plug
}

// uriHost matches a URI up to its host, which is the first group if it is in brackets, and else the second.
var uriHost = lazy.Regexp(`^[^/]*//(?:[^/?]*@)?(?:\[([^]]*)]|([^:/?]*))`)

func newWires(hosts []spec.Host, seen *observed.Fleet) *wires {
	w := &wires{
		hosts: hosts, seen: seen, reachedAt: map[string]bool{}, owners: map[string][]hostLink{},
		users: map[string][]user{}, connected: map[[2]spec.Address]bool{},
	}
	for i := range hosts {
		h := &hosts[i]
		w.reachedAt[canonical(h.InboundAddress)] = true
		for _, uri := range [...]string{h.URI, h.PeerURI} {
			if m := uriHost().FindStringSubmatch(uri); m != nil {
				w.reachedAt[canonical(m[1]+m[2])] = true
			}
		}
		w.noteSightings(h)
		for _, link := range w.linksOf(h) {
			for _, ip := range link.Addresses {
				w.owners[canonical(ip)] = append(w.owners[canonical(ip)], hostLink{h, link})
			}
		}
	}
	return w
}

func (w *wires) linksOf(h *spec.Host) []observed.Link {
	if seen := w.seen.Hosts[h.Address]; seen != nil {
		return seen.Links
	}
	return nil
}

// device returns the bridge or device of a network on a host, or "" if it has none or that is unknown.
func (w *wires) device(n *spec.Network, h *spec.Host) string {
	for _, link := range w.linksOf(h) {
		if link.Network != "" && link.Network == n.LibvirtNetwork {
			return link.Device
		}
	}
	return cmp.Or(n.Bridge, n.Macvtap, h.BridgeMappings[n.PhysicalNetwork])
}

// leadsTo reports whether a plug on a host leads to a network's bridge or device, also by way of a libvirt network.
func (w *wires) leadsTo(plug observed.Plug, h *spec.Host, n *spec.Network) bool {
	device := func(p observed.Plug) string {
		if p.Kind == "libvirt" {
			return cmp.Or(w.device(&spec.Network{LibvirtNetwork: p.Source}, h), "network "+p.Source)
		}
		return p.Source
	}
	want, known := fleet.WantedPlug(n, h)
	return known && device(plug) == device(want)
}

// noteSightings notes the addresses that the domains of a host are seen to use.
func (w *wires) noteSightings(h *spec.Host) {
	for _, s := range w.seen.Sightings[h.Address] {
		domains := w.seen.Hosts[h.Address].Domains
		if at := slices.IndexFunc(domains, func(d observed.Domain) bool { return d.UUID == s.UUID }); at >= 0 {
			plug, _ := fleet.ActualPlug(domains[at].MACs, domains[at].Plugs, s.MAC)
			w.users[s.IP] = append(w.users[s.IP], user{h, &domains[at], plug})
		}
	}
}

// findUser returns a domain that is seen to use an address on its wire, or nil. A tenant's own VLAN has no strangers.
func (w *wires) findUser(u Use) *user {
	for i, other := range w.users[u.IP] {
		if !isTenantVLAN(u.Network) && w.leadsTo(other.plug, other.host, u.Network) {
			return &w.users[u.IP][i]
		}
	}
	return nil
}

// connect reports whether the guests of two networks are on one wire on any host.
func (w *wires) connect(a, b *spec.Network) bool {
	switch {
	case a.Address == b.Address:
		return true
	case a.Isolated || b.Isolated || a.SegmentationID != b.SegmentationID:
		return false
	case a.PhysicalNetwork == b.PhysicalNetwork && a.LibvirtNetwork == b.LibvirtNetwork:
		return cmp.Or(a.Bridge, a.Macvtap) == cmp.Or(b.Bridge, b.Macvtap)
	}
	pair := [2]spec.Address{a.Address, b.Address}
	is, known := w.connected[pair]
	for i := 0; i < len(w.hosts) && !known && !is; i++ {
		device := w.device(a, &w.hosts[i])
		is = device != "" && device == w.device(b, &w.hosts[i])
	}
	w.connected[pair] = is
	return is
}

// checkHosts keeps guests from the hosts' addresses. libvirt seldom tells those of a bridge, so an address in a host
// block counts on every network of the host stack. A tenant's network must not reveal it.
func (w *wires) checkHosts(u Use) *Obstacle {
	const is = "a host's own address"
	n := u.Network
	isOnWire := func(l hostLink) bool { return l.link.Device == w.device(n, l.host) }
	switch {
	case u.VLAN == 0 && n.SegmentationID == 0 && slices.ContainsFunc(w.owners[u.IP], isOnWire):
		return &Obstacle{Is: is, Advice: "Give the NIC another fixed address. If the host is the router of " +
			string(n.Address) + ", write its address as the gateway."}
	case w.reachedAt[u.IP] && n.Address.Tenant() == "" && !n.Isolated:
		return &Obstacle{Is: is, Advice: adviseIsolated(n)}
	}
	return nil
}

func adviseIsolated(n *spec.Network) string {
	return fmt.Sprintf("Give the NIC another fixed address. If %s is in truth a wire of its own, "+
		"its block needs isolated = true.", n.Address)
}
