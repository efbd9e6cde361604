package doctor

import (
	"context"
	"errors"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// kernelSetting is a file that must read 1. libvirt starts guests without complaint if it doesn't.
type kernelSetting struct {
	name, file    string
	harm, fix     string
	whyNone       string // why the file may be missing
	ifOff, ifNone planner.CheckStatus
}

// checkBridgeSettings checks what the kernel needs for security groups and VLANs, if the spec has any.
func (c *checker) checkBridgeSettings(ctx context.Context, s *spec.Host, libvirt int) (checks []planner.Check) {
	if c.isForeign(s) {
		return nil // It takes a test domain, and the host is another cluster's.
	}
	bridges := observe.ReliancesOf(state.State{}, c.Spec).TaggedBridges(s)
	if len(bridges) > 0 && libvirt < 11_000_000 {
		checks = append(checks, newCheck(s, "VLAN tags", planner.CheckWarning, placement.NoTagsOnBridges, ""))
	}
	for _, k := range bridgeSettings(c.Spec, bridges) {
		value, err := inspect(ctx, c, s, func(h hypervisor.Inspector, ctx context.Context) (string, error) {
			return h.ReadKernelSetting(ctx, k.file)
		})
		check := newCheck(s, k.name, planner.CheckOK, "on", "")
		switch missing := errors.Is(err, hypervisor.ErrNotFound); {
		case errors.Is(err, hypervisor.ErrUnsupported), missing && k.ifNone == planner.CheckOK:
			continue
		case missing:
			check = newCheck(s, k.name, k.ifNone, k.whyNone+": "+k.harm, k.fix)
		case err != nil:
			check = c.unlessUnanswered(err,
				newCheck(s, k.name, planner.CheckWarning, err.Error(), "cat "+advise.Quote(k.file)))
		case value == "0":
			check = newCheck(s, k.name, k.ifOff, "off: "+k.harm, k.fix)
		}
		checks = append(checks, check)
	}
	return checks
}

func bridgeSettings(fleet *spec.Spec, bridges []string) (all []kernelSetting) {
	// These only warn, because a bridge can call iptables by a setting of its own, and because the files appear when
	// the first filter loads br_netfilter.
	sysctl := func(name, traffic string, ifNone planner.CheckStatus) kernelSetting {
		return kernelSetting{
			name: name, file: "/proc/sys/net/bridge/" + name, harm: traffic + " traffic may bypass security groups",
			fix:   "modprobe br_netfilter && sysctl net.bridge." + name + "=1  # and in /etc/sysctl.d",
			ifOff: planner.CheckWarning, ifNone: ifNone, whyNone: "br_netfilter isn't loaded",
		}
	}
	for _, bridge := range bridges {
		all = append(all, kernelSetting{
			name: "vlan_filtering of " + bridge, file: path.Join("/sys/class/net", bridge, "bridge/vlan_filtering"),
			harm:  "guests of different VLANs aren't kept apart",
			fix:   "ip link set " + advise.Quote(bridge) + " type bridge vlan_filtering 1  # and at each boot",
			ifOff: planner.CheckFailed, ifNone: planner.CheckFailed,
			whyNone: "it is no Linux bridge, or the kernel lacks CONFIG_BRIDGE_VLAN_FILTERING",
		})
	}
	if len(all) > 0 {
		all = append(all, sysctl("bridge-nf-filter-vlan-tagged", "tagged", planner.CheckWarning))
	}
	if len(fleet.SecurityGroups) > 0 {
		all = append(all, sysctl("bridge-nf-call-iptables", "IPv4", planner.CheckOK),
			sysctl("bridge-nf-call-ip6tables", "IPv6", planner.CheckOK))
	}
	return all
}
