package doctor

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// checkNetworks checks that the host has a bridge or libvirt network for every network of the spec.
func (c *checker) checkNetworks(ctx context.Context, s *spec.Host, h hypervisor.Host) []planner.Check {
	survey, err := hypervisor.SurveyNetworks(ctx, h)
	if err != nil {
		return []planner.Check{c.unlessUnanswered(err, newCheck(s, "networks", planner.CheckFailed, err.Error(), ""))}
	}
	var checks []planner.Check
	for i := range c.Spec.Networks {
		n := &c.Spec.Networks[i]
		kind, source, err := operation.NetworkSource(n, s)
		name := "network " + n.Name
		switch lapse := findLapse(survey, kind, source); {
		case err != nil:
			checks = append(checks, newCheck(s, name, planner.CheckWarning, err.Error(), "add it to bridge_mappings"))
		case lapse != nil:
			checks = append(checks, checkLapse(s, name, *lapse))
		case hasNetwork(survey.Networks, kind, source):
			checks = append(checks, newCheck(s, name, planner.CheckOK, string(kind)+" "+source+vlanNote(n), ""))
		case n.Unfiltered() != "" && kind != hypervisor.NetworkLibvirt:
			checks = append(checks, checkDevice(s, name, n, source, withSwitch(ctx, h, n, source, survey.Devices)))
		case kind == hypervisor.NetworkBridge && survey.UnlistedBridges:
			checks = append(checks, c.checkUnlistedBridge(ctx, s, h, name, source))
		case kind == hypervisor.NetworkBridge:
			checks = append(checks, missingBridge(s, name, source))
		case !slices.Contains(survey.Unavailable, hypervisor.SubdriverNetwork): // checkDrivers reports that
			start := observed.Lapse{Kind: "net", Name: source, Inactive: true}.Fix(s.URI)
			checks = append(checks, newCheck(s, name, planner.CheckFailed, "libvirt network "+source+" is missing",
				"virsh -c "+advise.Quote(s.URI)+" net-define FILE && "+start))
		}
	}
	return checks
}

// findLapse returns the lapse of a libvirt network, or of the one that makes a bridge. It returns nil if there is none.
func findLapse(survey hypervisor.NetworkSurvey, kind hypervisor.NetworkKind, source string) *observed.Lapse {
	for _, link := range survey.Links {
		if kind == hypervisor.NetworkBridge && link.Device == source && link.Network != "" {
			kind, source = hypervisor.NetworkLibvirt, link.Network
		}
	}
	for _, n := range survey.Networks {
		if lapse, ok := observe.LapseOf(n); ok && n.Kind == kind && n.Name == source {
			return &lapse
		}
	}
	return nil
}

func checkLapse(s *spec.Host, name string, lapse observed.Lapse) planner.Check {
	status := planner.CheckWarning
	if lapse.Inactive {
		status = planner.CheckFailed
	}
	return newCheck(s, name, status, lapse.String(), lapse.Fix(s.URI))
}

// vlanNote says what checkBridgeSettings leaves out.
func vlanNote(n *spec.Network) string {
	if n.LibvirtNetwork == "" || !n.HasVLANs() {
		return ""
	}
	return "; VLANs need vlan_filtering on its bridge, which doctor doesn't check"
}

// checkDevice looks for the device of a macvtap network, or for a bridge of Open vSwitch. libvirt can't tell such a
// bridge from other devices.
func checkDevice(s *spec.Host, name string, n *spec.Network, device string, devices []string) planner.Check {
	look, mend := "ip link show "+advise.Quote(device), "ip link show"
	if n.OpenVSwitch {
		mend = "ovs-vsctl add-br " + advise.Quote(device)
	}
	switch {
	case devices == nil:
		return newCheck(s, name, planner.CheckWarning, "libvirt can't tell whether there is a device "+device, look)
	case !slices.Contains(devices, device):
		return newCheck(s, name, planner.CheckFailed, "device "+device+" is missing", mend)
	}
	return newCheck(s, name, planner.CheckOK, n.Unfiltered()+" on "+device, "")
}

// withSwitch adds a bridge of Open vSwitch to the listed devices if the host has it.
func withSwitch(ctx context.Context, h hypervisor.Storage, n *spec.Network, bridge string, devices []string) []string {
	if !n.OpenVSwitch || devices == nil || slices.Contains(devices, bridge) {
		return devices
	}
	switch has, err := observe.HasDevice(ctx, h, bridge); {
	case err != nil:
		return nil
	case has:
		return []string{bridge}
	}
	return devices
}

// neutronBridge matches the bridge that Neutron makes for a network. An empty one of that name would lead nowhere.
var neutronBridge = lazy.Regexp(`^brq[0-9a-f]{8}-[0-9a-f]{2}$`)

func missingBridge(s *spec.Host, name, bridge string) planner.Check {
	if neutronBridge().MatchString(bridge) {
		return newCheck(s, name, planner.CheckFailed, "bridge "+bridge+" is missing; it is one of Neutron's, so give "+
			"the network a bridge of your own", "")
	}
	return newCheck(s, name, planner.CheckFailed, "bridge "+bridge+" is missing",
		"ip link add "+advise.Quote(bridge)+" up type bridge  # add its uplink; novaplan status names unplugged guests")
}

// checkUnlistedBridge looks for a bridge that libvirt can't list. The kernel has a directory for the ports of each
// bridge, and a peek at it as a shared pool shows whether it exists.
func (c *checker) checkUnlistedBridge(
	ctx context.Context, s *spec.Host, h hypervisor.Storage, name, bridge string,
) planner.Check {
	_, err := observe.PeekPool(ctx, h, hypervisor.Pool{Path: path.Join("/sys/class/net", bridge, "brif"), Shared: true})
	switch {
	case err == nil:
		return newCheck(s, name, planner.CheckOK, "bridge "+bridge, "")
	case errors.Is(err, hypervisor.ErrNotFound):
		return missingBridge(s, name, bridge)
	}
	return c.unlessUnanswered(err,
		newCheck(s, name, planner.CheckWarning, "libvirt can't tell whether there is a bridge "+bridge,
			"ip link show "+advise.Quote(bridge)))
}

func hasNetwork(have []hypervisor.Network, kind hypervisor.NetworkKind, source string) bool {
	return slices.ContainsFunc(have, func(n hypervisor.Network) bool {
		return n.Kind == kind && n.Name == source && (n.Active || kind == hypervisor.NetworkBridge)
	})
}
