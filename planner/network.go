package planner

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The codes of what is said of networks.
const (
	ReasonNetwork = "network-changed" // a network block says something else
	// a host lacks the bridge or libvirt network that its guests are to be plugged into
	CodeNetworkMissing = "network-missing"
	CodeOutsideCIDR    = "outside-cidr" // an instance has an address that isn't in its network any more
	CodeNextStart      = "next-start"   // a guest gets what is defined for it when it starts the next time
)

// plugOf returns what a NIC of a network is plugged into on a host, false when nothing says so there.
func plugOf(n *spec.Network, h *spec.Host) (Plug, bool) {
	switch {
	case n == nil:
		return Plug{}, false
	case n.LibvirtNetwork != "":
		return Plug{"libvirt", n.LibvirtNetwork}, true
	case n.Bridge != "":
		return Plug{"bridge", n.Bridge}, true
	case h == nil:
		return Plug{}, false
	}
	bridge, ok := h.BridgeMappings[n.PhysicalNetwork]
	return Plug{"bridge", bridge}, ok
}

// offNetwork is a network that a host can't give to the guests that are there.
type offNetwork struct {
	host    *host
	network *spec.Network
}

// offGuests are the guests that are left as they are because of one.
type offGuests struct {
	names  []string
	wanted bool // something else is wanted of one of them
}

// lacksNetwork returns the first network of an instance that its host lacks, nil when it has them all.
func (c *computation) lacksNetwork(r *record) *spec.Network {
	for _, nic := range r.have.NICs {
		if n := c.index.Networks[nic.Network]; n != nil && c.fleet.Hosts[r.host.ordinal].Lacks(n) != "" {
			return n
		}
	}
	return nil
}

// unplugged reports whether an instance can't be started where it is, because a network of it isn't there. Then nothing
// is decided that would stop or start its guest; it may leave the host.
func (c *computation) unplugged(r *record) bool {
	n := c.lacksNetwork(r)
	if n == nil {
		return false
	}
	ask := c.askFor(r.address())
	if ask != nil && ask.Action == AskMigrate {
		return false
	}
	if c.off == nil {
		c.off = map[offNetwork]*offGuests{}
	}
	at := offNetwork{r.host, n}
	if c.off[at] == nil {
		c.off[at] = &offGuests{}
	}
	guests := c.off[at]
	guests.names = append(guests.names, r.address().Short())
	guests.wanted = guests.wanted || ask != nil || r.domain == nil || r.domain.Power != doing(r.want.State) ||
		r.have.Flavor != r.want.Flavor || r.have.Image != r.want.Image ||
		len(Misplugged(r.domain, r.have, c.index.Networks, r.host.spec)) > 0
	return true
}

// tellUnplugged says once for each host and network which guests are left as they are.
func (c *computation) tellUnplugged() {
	for _, h := range c.hosts {
		for i := range c.spec.Networks {
			n := &c.spec.Networks[i]
			guests := c.off[offNetwork{h, n}]
			if guests == nil {
				continue
			}
			m := Message{Code: CodeNetworkMissing, Address: n.Address, Source: n.Source,
				Summary: fmt.Sprintf("on %s %s", h.name(), c.fleet.Hosts[h.ordinal].Lacks(n)),
				Detail: []string{
					fmt.Sprintf("%s stay as they are: once stopped, they couldn't be started again.",
						joinNames(guests.names, fewGuests)),
					"Make it there, or correct the network block.",
				}}
			if len(guests.names) == 1 {
				m.Detail[0] = guests.names[0] + " stays as it is: once stopped, it couldn't be started again."
			}
			if guests.wanted {
				c.fail(m)
			} else {
				c.warn(m)
			}
		}
	}
}

// fewGuests is how many are named in one line.
const fewGuests = 8

// replug has the NICs of a guest plugged into what their networks say now. A running guest goes on.
func (c *computation) replug(r *record) {
	if r.domain == nil {
		return
	}
	diffs, written := c.replugged(r)
	models, build := c.remodelled(r)
	diffs = append(diffs, models...)
	if len(diffs) == 0 {
		c.waitsForStart(r)
		return
	}
	if r.domain.Power == PowerSaved {
		c.impossibleNow(r, "have its NICs plugged in elsewhere", "running or stopped")
		return
	}
	reason := state.Reason{Code: ReasonNetwork, Message: "its network changed"}
	if !written {
		if c.leaves(ReasonFoundChanged) {
			return
		}
		reason = state.Reason{Code: ReasonFoundChanged, Message: "found plugged in elsewhere on the host"}
	}
	for _, j := range c.work[r.address()] {
		if j.op.Action == state.Redefine && !j.existing { // that is one definition for all of it
			j.change.Attributes = append(j.change.Attributes, diffs...)
			j.op.Build = modelled(j.op.Build, build)
			return
		}
	}
	j := c.act(r, state.Redefine, ActUpdate, reason)
	j.op.Build = build
	j.change.Attributes, j.change.Details = diffs, []string{
		"no interruption; what its host can't change while it runs comes with its next start",
	}
}

// replugged lists what the networks of an instance say otherwise than its domain has it. written: the proposal says all
// of it.
func (c *computation) replugged(r *record) (diffs []AttributeChange, written bool) {
	written = true
	base := c.base().Index
	for _, nic := range r.have.NICs {
		n, old := c.index.Networks[nic.Network], c.networkBefore(nic.Network)
		if old != nil && n != nil && old.MTU != n.MTU {
			diffs = append(diffs, AttributeChange{nic.Name + " mtu, from its next start", mtu(old), mtu(n)})
		}
		want, known := plugOf(n, r.host.spec)
		was, seen := pluggedInto(r.domain.MACs, r.domain.Plugs, nic.MAC)
		if !known || !seen || was == want {
			continue
		}
		diffs = append(diffs, AttributeChange{
			nic.Name + " " + want.Kind, cmp.Or(was.Source, "something else"), want.Source,
		})
		before, _ := plugOf(old, base.Hosts[r.have.Host])
		// before another one of the list came there
		there, _ := plugOf(base.Networks[nic.Network], base.Hosts[r.have.Host])
		written = written && c.desired.Base != nil && (before != want || there != want)
	}
	return diffs, written
}

// modelled is a definition that has what may pass from one and the models of NICs from the other. Either may be nil.
func modelled(secured, models *state.Instance) *state.Instance {
	if secured == nil || models == nil {
		return cmp.Or(secured, models)
	}
	both := *secured
	both.NICs = slices.Clone(secured.NICs)
	for i := range both.NICs {
		both.NICs[i].Model = models.NICs[i].Model
	}
	return &both
}

// remodelled returns the record of an instance with the models of its NICs that are wanted now, nil when it has them.
func (c *computation) remodelled(r *record) (diffs []AttributeChange, build *state.Instance) {
	if len(r.want.NICs) != len(r.have.NICs) || r.want.Ignores("nic") ||
		c.st.Level > 0 && c.st.Level < state.LevelContent {
		return nil, nil
	}
	usual := "virtio"
	if image := c.index.Images[r.have.Image]; image != nil {
		usual = cmp.Or(image.Properties["hw_vif_model"], usual)
	}
	next := *r.have
	next.NICs = slices.Clone(r.have.NICs)
	for i, n := range nicsFor(r.want, r.have.NICs) {
		if was, now := cmp.Or(next.NICs[i].Model, usual), cmp.Or(n.Model, usual); was != now {
			diffs = append(diffs, AttributeChange{next.NICs[i].Name + " model, from its next start", was, now})
			next.NICs[i].Model = n.Model
		}
	}
	if len(diffs) == 0 || c.refuseLocked(r, r.want.Locked, "another model of its NICs") {
		return nil, nil
	}
	return diffs, &next
}

// networkBefore returns what the spec that a proposal replaces says of a network, wherever that stood in its list; nil
// for a new one.
func (c *computation) networkBefore(a spec.Address) *spec.Network {
	base := c.base()
	if c.netWas == nil {
		c.netWas = map[spec.Address]spec.Address{}
		for old, now := range state.NetworkNames(base.Spec, c.spec) {
			if c.netWas[old] == "" {
				c.netWas[old] = "-" // another one stands there
			}
			c.netWas[now] = old
		}
	}
	if old := c.netWas[a]; old != "" {
		a = old
	}
	return base.Index.Networks[a]
}

func pluggedInto(macs []string, plugs []Plug, mac string) (Plug, bool) {
	i := slices.IndexFunc(macs, func(m string) bool { return strings.EqualFold(m, mac) })
	if i < 0 || i >= len(plugs) {
		return Plug{}, false
	}
	return plugs[i], true
}

// Misplugged says which NICs of a domain are plugged into something else than their networks say, a clause each.
func Misplugged(d *Domain, in *state.Instance, networks map[spec.Address]*spec.Network, h *spec.Host) []string {
	var all []string
	for _, nic := range in.NICs {
		want, known := plugOf(networks[nic.Network], h)
		if was, seen := pluggedInto(d.MACs, d.Plugs, nic.MAC); known && seen && was != want {
			all = append(all, fmt.Sprintf("%s is plugged into %s, not %s",
				nic.Name, cmp.Or(was.Source, "something else"), want.Source))
		}
	}
	return all
}

// waitsForStart says that a guest is still plugged in where it was, though it is defined otherwise: its host refused to
// change that.
func (c *computation) waitsForStart(r *record) {
	if len(r.domain.LivePlugs) == 0 || !r.domain.Power.active() || slices.Equal(r.domain.LivePlugs, r.domain.Plugs) {
		return
	}
	var still []string
	for i, was := range r.domain.LivePlugs {
		if i < len(r.domain.Plugs) && was != r.domain.Plugs[i] {
			still = append(still,
				fmt.Sprintf("%s, not %s", cmp.Or(was.Source, "something else"), r.domain.Plugs[i].Source))
		}
	}
	c.warn(Message{Code: CodeNextStart, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s is plugged into %s, until it starts the next time",
			r.address(), strings.Join(still, "; ")),
		Detail: []string{fmt.Sprintf("`novaplan reboot -hard '%s'` does that now.", r.address())}})
}

// networkChanges shows what a proposal changes of networks, and which guests notice when.
func (c *computation) networkChanges() {
	if c.desired.Base == nil {
		return
	}
	var on map[spec.Address][]*state.Instance
	for i := range c.spec.Networks {
		n := &c.spec.Networks[i]
		was := c.networkBefore(n.Address)
		if was == nil {
			continue
		}
		diffs, first := networkDifference(was, n)
		if len(diffs) == 0 {
			continue
		}
		if on == nil {
			on = c.onNetworks()
		}
		c.networkChange(n, diffs, first, on[n.Address])
	}
}

// onNetworks returns the instances on each network, in order of address.
func (c *computation) onNetworks() map[spec.Address][]*state.Instance {
	on := map[spec.Address][]*state.Instance{}
	for _, in := range c.st.Instances.All() {
		for i, nic := range in.NICs {
			if !slices.ContainsFunc(in.NICs[:i], func(other state.NIC) bool { return other.Network == nic.Network }) {
				on[nic.Network] = append(on[nic.Network], in)
			}
		}
	}
	return on
}

// networkDifference lists what differs, and which of that guests read at their first boot only.
func networkDifference(was, n *spec.Network) (diffs []AttributeChange, first []string) {
	for _, a := range []struct {
		name, old, now string
		first          bool
	}{
		{"bridge", was.Bridge, n.Bridge, false},
		{"physical_network", was.PhysicalNetwork, n.PhysicalNetwork, false},
		{"libvirt_network", was.LibvirtNetwork, n.LibvirtNetwork, false},
		{"mtu", mtu(was), mtu(n), was.MTU != 0}, // the config drive had it
		{"cidr", spec.CanonicalIP(was.CIDR), spec.CanonicalIP(n.CIDR), true},
		{"gateway", spec.CanonicalIP(was.Gateway), spec.CanonicalIP(n.Gateway), true},
		{"dns", canonical(was.DNS...), canonical(n.DNS...), true},
		{"allocation_pool", pool(was), pool(n), false},
	} {
		if a.old != a.now {
			diffs = append(diffs, AttributeChange{a.name, a.old, a.now})
			if a.first {
				first = append(first, a.name)
			}
		}
	}
	return diffs, first
}

func mtu(n *spec.Network) string {
	if n.MTU == 0 {
		return ""
	}
	return fmt.Sprint(n.MTU)
}

func pool(n *spec.Network) string {
	if n.PoolFirst == "" && n.PoolLast == "" {
		return ""
	}
	return spec.CanonicalIP(n.PoolFirst) + "-" + spec.CanonicalIP(n.PoolLast)
}

// canonical lists addresses as they are usually written.
func canonical(addresses ...string) string {
	all := make([]string, len(addresses))
	for i, a := range addresses {
		all[i] = spec.CanonicalIP(a)
	}
	return strings.Join(all, " ")
}

func (c *computation) networkChange(
	n *spec.Network, diffs []AttributeChange, first []string, guests []*state.Instance,
) {
	names := make([]string, len(guests))
	for i, in := range guests {
		names[i] = in.Address.Short()
	}
	ch := &Change{Address: n.Address, Name: n.Name, Action: ActUpdate, Attributes: diffs,
		Reason: state.Reason{Code: ReasonNetwork, Message: "the network block changed" + at(n.Source)}}
	c.changes = append(c.changes, ch)
	if len(guests) == 0 {
		return
	}
	ch.Details = []string{"on it: " + joinNames(names, fewGuests)}
	if len(first) > 0 {
		c.warn(Message{Code: CodeFirstBoot, Address: n.Address, Source: n.Source,
			Summary: fmt.Sprintf("%s: %s changed, which a guest reads at its first boot only",
				n.Address, strings.Join(first, ", ")),
			Detail: []string{
				fmt.Sprintf("%s: as before, until somebody changes it in the guest.", joinNames(names, fewGuests)),
				fmt.Sprintf("`novaplan rebuild '%s'` makes a config drive anew, and the root disk with it.",
					guests[0].Address),
			}})
	}
	c.gatewayTaken(n, guests)
	c.outside(n, guests)
}

// gatewayTaken refuses a gateway that is a guest's own address: that one would lose the network, and new ones would
// send everything to it.
func (c *computation) gatewayTaken(n *spec.Network, guests []*state.Instance) {
	for _, in := range guests {
		for _, nic := range in.NICs {
			if nic.Network == n.Address && nic.IP != "" && spec.CanonicalIP(nic.IP) == spec.CanonicalIP(n.Gateway) {
				c.fail(Message{Code: CodeAddressTaken, Address: n.Address, Source: n.Source, Blocks: true,
					Summary: fmt.Sprintf("%s: gateway %s is the address of %s", n.Address, n.Gateway, in.Address),
					Detail:  []string{"Write the router's own address."}})
			}
		}
	}
}

// outside names the instances whose addresses aren't in their network any more.
func (c *computation) outside(n *spec.Network, guests []*state.Instance) {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil {
		return
	}
	var names []string
	for _, in := range guests {
		for _, nic := range in.NICs {
			if ip, err := netip.ParseAddr(nic.IP); err == nil && nic.Network == n.Address && !prefix.Contains(ip) {
				names = append(names, fmt.Sprintf("%s (%s)", in.Address.Short(), ip))
			}
		}
	}
	if len(names) > 0 {
		c.warn(Message{Code: CodeOutsideCIDR, Address: n.Address, Source: n.Source,
			Summary: fmt.Sprintf("%s has addresses that aren't in %s any more: %s",
				n.Address, n.CIDR, joinNames(names, fewGuests)),
			Detail: []string{
				"An instance keeps the address that it was given when it was created, " +
					"so its guest can't reach others there.",
				"Take the cidr back, or one that holds them too; new instances get addresses of the new one.",
			}})
	}
}
