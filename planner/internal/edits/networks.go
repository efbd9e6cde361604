package edits

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Networks adds a line for each edited network, and reports when its guests will notice.
func Networks(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil {
		return
	}
	var on map[spec.Address][]*state.Instance
	retags := false
	for i := range given.Spec.Networks {
		n := &given.Spec.Networks[i]
		was := given.BaseNetwork(n.Address)
		retags = retags || was == nil || was.SegmentationID != n.SegmentationID
		if was == nil {
			continue
		}
		diffs, first := diffNetworks(was, n)
		if len(diffs) == 0 {
			continue
		}
		if on == nil {
			on = instancesByNetwork(given)
		}
		guests := on[n.Address]
		if given.IsTenant() {
			guests = slices.DeleteFunc(slices.Clone(guests), func(in *state.Instance) bool {
				return !given.Owns(in.Address)
			})
		}
		showNetwork(out, n, diffs, first, guests)
		refuseTakenGateway(given, out, n, on[n.Address])
		refuseTakenGateway(given, out, n.IPv6(), on[n.Address])
	}
	if retags {
		refuseRetagging(given, out)
	}
}

// refuseRetagging refuses a network whose segmentation_id differs from the VLAN that its guests are in.
func refuseRetagging(given *input.Given, out *draft.Draft) {
	told := map[spec.Address]bool{}
	check := func(in *state.Instance) {
		for _, nic := range in.NICs {
			n := given.Index.Networks[nic.Network]
			if n == nil || n.SegmentationID == nic.SegmentationID || told[n.Address] || !given.Owns(n.Address) {
				continue
			}
			told[n.Address] = true
			out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: n.Address, Source: n.Source, Blocks: true,
				Summary: fmt.Sprintf("%s can't change its segmentation_id from %d while %s is on it",
					n.Address, nic.SegmentationID, given.Describe(in.Address)),
				Detail: []string{"Add a network for the new VLAN, and name that in the nic blocks."}})
		}
	}
	for _, in := range given.State.Instances.All() {
		check(in)
	}
	for _, s := range given.State.Shelved.All() {
		check(&s.Instance)
	}
}

// instancesByNetwork returns the instances on each network, in order of address.
func instancesByNetwork(given *input.Given) map[spec.Address][]*state.Instance {
	on := map[spec.Address][]*state.Instance{}
	for _, in := range given.State.Instances.All() {
		for i, nic := range in.NICs {
			if !slices.ContainsFunc(in.NICs[:i], func(other state.NIC) bool { return other.Network == nic.Network }) {
				on[nic.Network] = append(on[nic.Network], in)
			}
		}
	}
	return on
}

// diffNetworks lists the edited attributes, and names those among them that guests read only at their first boot.
func diffNetworks(was, n *spec.Network) (diffs []plan.AttributeChange, first []string) {
	for _, a := range []struct {
		name, old, now string
		first          bool
	}{
		{"bridge", was.Bridge, n.Bridge, false},
		{"physical_network", was.PhysicalNetwork, n.PhysicalNetwork, false},
		{"segmentation_id", fmt.Sprint(was.SegmentationID), fmt.Sprint(n.SegmentationID), false},
		{"libvirt_network", was.LibvirtNetwork, n.LibvirtNetwork, false},
		{"macvtap", was.Macvtap, n.Macvtap, false},
		{"macvtap_mode", was.Mode(), n.Mode(), false},
		{"openvswitch", fmt.Sprint(was.OpenVSwitch), fmt.Sprint(n.OpenVSwitch), false},
		{"mtu", FormatMTU(was), FormatMTU(n), was.MTU != 0}, // An MTU that was set is on the config drive.
		{"cidr", spec.CanonicalIP(was.CIDR), spec.CanonicalIP(n.CIDR), true},
		{"gateway", spec.CanonicalIP(was.Gateway), spec.CanonicalIP(n.Gateway), true},
		{"dns", formatIPs(was.DNS...), formatIPs(n.DNS...), true},
		{"allocation_pool", formatAllocationPool(was), formatAllocationPool(n), false},
		{"ipv6_cidr", spec.CanonicalIP(was.IPv6CIDR), spec.CanonicalIP(n.IPv6CIDR), false}, // Its guests are rewired.
		{"ipv6_gateway", spec.CanonicalIP(was.IPv6Gateway), spec.CanonicalIP(n.IPv6Gateway), was.IPv6CIDR != ""},
		{"ipv6_allocation_pool", formatAllocationPool(was.IPv6()), formatAllocationPool(n.IPv6()), false},
		{"on_link", fmt.Sprint(was.OnLink), fmt.Sprint(n.OnLink), false},
		{"isolated", fmt.Sprint(was.Isolated), fmt.Sprint(n.Isolated), false},
		{"dhcp", string(was.DHCP), string(n.DHCP), false},
		{"route", formatRoutes(was), formatRoutes(n), true},
	} {
		if a.old != a.now {
			diffs = append(diffs, plan.AttributeChange{Name: a.name, Old: a.old, New: a.now})
			if a.first {
				first = append(first, a.name)
			}
		}
	}
	return diffs, first
}

// FormatMTU returns the MTU of a network as a plan shows it, or "" if it is not set.
func FormatMTU(n *spec.Network) string {
	if n.MTU == 0 {
		return ""
	}
	return fmt.Sprint(n.MTU)
}

func formatAllocationPool(n *spec.Network) string {
	if n.PoolFirst == "" && n.PoolLast == "" {
		return ""
	}
	return spec.CanonicalIP(n.PoolFirst) + "-" + spec.CanonicalIP(n.PoolLast)
}

func formatRoutes(n *spec.Network) string {
	all := make([]string, len(n.Routes))
	for i, r := range n.Routes {
		all[i] = spec.CanonicalIP(r.To) + " via " + spec.CanonicalIP(r.Via)
		if r.Metric > 0 {
			all[i] += fmt.Sprint(" metric ", r.Metric)
		}
	}
	return strings.Join(all, ", ")
}

// formatIPs joins IP addresses in canonical form.
func formatIPs(addresses ...string) string {
	all := make([]string, len(addresses))
	for i, a := range addresses {
		all[i] = spec.CanonicalIP(a)
	}
	return strings.Join(all, " ")
}

func showNetwork(
	out *draft.Draft, n *spec.Network, diffs []plan.AttributeChange, first []string,
	guests []*state.Instance,
) {
	ch := &plan.Change{Address: n.Address, Name: n.Name, Action: plan.ActUpdate, Attributes: diffs,
		Reason: state.Reason{Code: plan.ReasonNetwork, Message: "the network block changed" + draft.At(n.Source)}}
	out.AddChange(ch)
	if len(guests) == 0 {
		return
	}
	ch.Details = []string{"on it: " + listGuests(guests)}
	guests = slices.DeleteFunc(slices.Clone(guests), func(in *state.Instance) bool {
		return len(keptNICs(out, n,
			in)) == 0
	})
	if len(first) > 0 && len(guests) > 0 {
		if n.DHCP == spec.DHCPDnsmasq {
			ch.Details = append(ch.Details, "guests that use DHCP hear of it when they renew their leases")
		}
		warnFirstBoot(out, n, first, guests)
	}
	warnOutsideCIDR(out, n, guests)
}

// warnFirstBoot says how edits that a guest reads at its first boot reach those that exist.
func warnFirstBoot(out *draft.Draft, n *spec.Network, first []string, guests []*state.Instance) {
	var rewritten, others []*state.Instance
	for _, in := range guests {
		if slices.ContainsFunc(out.JobsOf(in.Address), func(j *draft.Job) bool {
			return j.Op.Action == state.Rewire || j.Op.Action == state.RebuildOrRestore
		}) && in.Found == nil {
			rewritten = append(rewritten, in)
		} else {
			others = append(others, in)
		}
	}
	m := plan.Message{Code: plan.CodeFirstBoot, Address: n.Address, Source: n.Source, Summary: fmt.Sprintf(
		"%s: %s changed, which a guest reads at its first boot only", n.Address, strings.Join(first, ", "))}
	if len(rewritten) > 0 {
		m.Detail = []string{
			listGuests(rewritten) + ": the config drive is rewritten. cloud-init applies that at the next boot if",
			"the guest has `updates: {network: {when: [boot]}}`. Otherwise make the change in the guest.",
		}
	}
	if len(others) > 0 {
		m.Detail = append(m.Detail, listGuests(others)+": as before, until somebody changes it in the guest.")
	}
	out.Warn(m)
}

func listGuests(guests []*state.Instance) string {
	names := make([]string, len(guests))
	for i, in := range guests {
		names[i] = in.Address.Short()
	}
	return phrase.List(names, phrase.MaxNames)
}

// keptNICs returns a guest's NICs on a network that the plan leaves there with their addresses. The job that changes a
// NIC says itself what the guest needs.
func keptNICs(out *draft.Draft, n *spec.Network, in *state.Instance) []state.NIC {
	planned := in.NICs
	for _, j := range out.JobsOf(in.Address) {
		if j.Op.Action == state.Terminate {
			return nil
		} else if j.Op.Action == state.Rewire && j.Op.Build != nil {
			planned = j.Op.Build.NICs
		}
	}
	return slices.DeleteFunc(slices.Clone(in.NICs), func(was state.NIC) bool {
		return was.Network != n.Address || !slices.ContainsFunc(planned, func(now state.NIC) bool {
			return now.Network == was.Network && now.IP == was.IP
		})
	})
}

// refuseTakenGateway refuses a gateway that is the address of a guest. That guest would lose its network, and new
// guests would route everything to it. A guest of the network's own stack that asks for the address is the router.
func refuseTakenGateway(given *input.Given, out *draft.Draft, n *spec.Network, guests []*state.Instance) {
	asksForIt := func(nic spec.NIC) bool {
		return nic.Network == n.Address && slices.Contains(nic.FixedIPs(), n.Gateway)
	}
	for _, in := range guests {
		want := given.Index.Instances[in.Address]
		if want != nil && in.Address.Tenant() == n.Address.Tenant() && slices.ContainsFunc(want.NICs, asksForIt) {
			continue
		}
		for _, nic := range in.NICs {
			if nic.Network == n.Address && nic.HasIP(n.Gateway) {
				out.Fail(plan.Message{Code: plan.CodeAddressTaken, Address: n.Address, Source: n.Source, Blocks: true,
					Summary: fmt.Sprintf("%s: gateway %s is the address of %s",
						n.Address, n.Gateway, given.Describe(in.Address)),
					Detail: []string{"Write the router's own address. If that guest is the router, and of the " +
						"network's stack, write the address as its fixed_ip, with port_security = false."}})
			}
		}
	}
}

// warnOutsideCIDR names the instances whose IP addresses are no longer within their network.
func warnOutsideCIDR(out *draft.Draft, n *spec.Network, guests []*state.Instance) {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil {
		return
	}
	var names []string
	for _, in := range guests {
		for _, nic := range keptNICs(out, n, in) {
			if ip, err := netip.ParseAddr(nic.IP); err == nil && !prefix.Contains(ip) {
				names = append(names, fmt.Sprintf("%s (%s)", in.Address.Short(), ip))
			}
		}
	}
	if len(names) > 0 {
		out.Warn(plan.Message{Code: plan.CodeOutsideCIDR, Address: n.Address, Source: n.Source,
			Summary: fmt.Sprintf("%s has addresses that aren't in %s any more: %s",
				n.Address, n.CIDR, phrase.List(names, phrase.MaxNames)),
			Detail: []string{
				"An instance keeps the address that it was given when it was created, " +
					"so its guest can't reach others there.",
				"To renumber one, write a fixed_ip of " + n.CIDR +
					" in its nic block. Otherwise take the cidr back, or one that holds them too.",
			}})
	}
}
