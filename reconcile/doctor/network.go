package doctor

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// checkNetworks checks that the host has a bridge or libvirt network for every network of the spec.
func (c *checker) checkNetworks(ctx context.Context, s *spec.Host, h hypervisor.Host) []planner.Check {
	have, err := h.Networks(ctx)
	if err != nil {
		return []planner.Check{newCheck(s, "networks", planner.CheckFailed, err.Error(), "")}
	}
	var checks []planner.Check
	for i := range c.Spec.Networks {
		n := &c.Spec.Networks[i]
		kind, source, err := operation.NetworkSource(n, s)
		name := "network " + n.Name
		switch {
		case err != nil:
			checks = append(checks, newCheck(s, name, planner.CheckWarning, err.Error(), "add it to bridge_mappings"))
		case hasNetwork(have, kind, source):
			checks = append(checks, newCheck(s, name, planner.CheckOK, string(kind)+" "+source, ""))
		case kind == hypervisor.NetworkLibvirt:
			checks = append(checks, newCheck(s, name, planner.CheckFailed,
				"libvirt network "+source+" is missing or not started", "virsh -c "+s.URI+" net-start "+source))
		default:
			checks = append(checks, newCheck(s, name, planner.CheckFailed, "bridge "+source+" is missing",
				"ip link add "+source+" type bridge"))
		}
	}
	return checks
}

func hasNetwork(have []hypervisor.Network, kind hypervisor.NetworkKind, source string) bool {
	return slices.ContainsFunc(have, func(n hypervisor.Network) bool {
		return n.Kind == kind && n.Name == source && (n.Active || kind == hypervisor.NetworkBridge)
	})
}
