package portability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkMTUs keeps a running guest from a bridge that its MTU doesn't suit. libvirt refuses to change an MTU in a live
// migration, whereas a guest that starts at the destination gets the bridge's.
func (g *Guest) checkMTUs(ctx context.Context, to *Destination, all *refusals) error {
	for _, n := range g.Found.NICs {
		mtu := g.Found.MTUs[n.MAC]
		source, stated := g.sourceAt(to, n)
		if mtu == 0 || mtu == stated {
			continue
		}
		has, err := to.surveyNetworks(ctx)
		if err != nil {
			return err
		}
		if !has.Suits(source, mtu) {
			*all = append(*all, MTUObstacle(g.address, mtu, source.Source, has.MTUOf(source)))
		}
	}
	return nil
}

// sourceAt returns what an interface is plugged into at a destination, and the MTU that its network's block states. The
// source is zero if it is unknown.
func (g *Guest) sourceAt(to *Destination, n hypervisor.FoundNIC) (_ hypervisor.NICSource, stated int) {
	if at := slices.IndexFunc(g.nics, func(nic state.NIC) bool { return nic.MAC == n.MAC }); at >= 0 {
		if network := to.Networks[g.nics[at].Network]; network != nil {
			return SourceOf(network, to.Block), network.MTU
		}
	}
	kind := map[string]hypervisor.NetworkKind{"bridge": hypervisor.NetworkBridge, "network": hypervisor.NetworkLibvirt}
	if n.Neutron {
		return hypervisor.NICSource{}, 0
	}
	return hypervisor.NICSource{Kind: kind[n.Type], Source: n.Source}, 0
}

// SourceOf returns the bridge or libvirt network of a network on a host, which may be nil. It is zero if there is none.
func SourceOf(n *spec.Network, host *spec.Host) hypervisor.NICSource {
	switch bridge := cmp.Or(n.Bridge, cmp.Or(host, &spec.Host{}).BridgeMappings[n.PhysicalNetwork]); {
	case n.LibvirtNetwork != "":
		return hypervisor.NICSource{Kind: hypervisor.NetworkLibvirt, Source: n.LibvirtNetwork}
	case bridge != "":
		return hypervisor.NICSource{Kind: hypervisor.NetworkBridge, Source: bridge}
	}
	return hypervisor.NICSource{}
}

// MTUObstacle is the obstacle of a host whose bridge has another MTU than a guest, or 0 for an unknown one. Its Why
// follows the host's name. The guest has no address until it is adopted.
func MTUObstacle(guest spec.Address, mtu int, bridge string, has int) hypervisor.Obstacle {
	why := fmt.Sprintf("has the MTU %d on %s", has, bridge)
	if has == 0 {
		why = fmt.Sprintf("presumably has the MTU %d on %s", hypervisor.UsualMTU, bridge)
	}
	return hypervisor.Obstacle{
		Prevents: hypervisor.CanMoveLive,
		Why:      fmt.Sprintf("%s, which the guest's %d could change for all that are on it", why, mtu),
		Cure: fmt.Sprintf("%s restarts it with the bridge's MTU; or pin that as docs/guests/networks.md says, "+
			"and write mtu = %d in the network's block",
			advise.Command("migrate -cold %s", cmp.Or(guest, "INSTANCE")), mtu),
	}
}
