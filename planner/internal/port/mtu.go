package port

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// mtuCheck compares MTUs with those of the hosts' bridges, as far as the hosts tell them.
type mtuCheck struct {
	given  *input.Given
	out    *draft.Draft
	warned map[spec.Address]bool // networks
}

// WarnMTUs warns where the plan gives a network another MTU than its bridge has, or brings a NIC to such a bridge. A
// bridge takes the least MTU of its ports unless its own is pinned, which no host tells.
func WarnMTUs(given *input.Given, out *draft.Draft) {
	c := mtuCheck{given, out, map[spec.Address]bool{}}
	for _, j := range out.Jobs {
		op := &j.Op
		have, _ := given.State.Instances.Get(string(op.Instance))
		in := cmp.Or(op.Build, have)
		if in == nil || !plugsIn(op.Action) {
			continue
		}
		host := given.Index.Hosts[cmp.Or(op.To, in.Host)]
		for _, nic := range in.NICs {
			switch n := given.Index.Networks[nic.Network]; {
			case n == nil || host == nil || n.Macvtap != "":
			case n.MTU != 0:
				c.checkNetwork(n, host)
			case op.Action == state.Adopt:
				c.checkAdoption(in, nic, n)
			case op.Action == state.Migrate && op.Kind != state.Live:
				c.checkRestart(in, nic, n, host)
			}
		}
	}
	c.checkNewMTUs()
}

// checkNewMTUs looks at the networks that get an MTU now. Their guests may all be in other stacks, whose plans are
// silent about it.
func (c mtuCheck) checkNewMTUs() {
	for i := range c.given.Spec.Networks {
		n := &c.given.Spec.Networks[i]
		if n.MTU == 0 || n.Macvtap != "" {
			continue
		}
		if old := c.given.BaseNetwork(n.Address); old == nil || old.MTU != n.MTU {
			for h := range c.given.Spec.Hosts {
				c.checkNetwork(n, &c.given.Spec.Hosts[h])
			}
		}
	}
}

func plugsIn(action state.Action) bool {
	return action == state.Create || action == state.Adopt || action == state.Migrate || action == state.StartUp ||
		action == state.Redefine || action == state.Rewire
}

// differs returns a network's bridge on a host and its MTU, and whether that is known to be another than mtu.
func (c mtuCheck) differs(n *spec.Network, h *spec.Host, mtu int) (bridge string, has int, _ bool) {
	seen := c.given.Observed.Hosts[h.Address]
	if seen == nil || mtu == 0 {
		return "", 0, false
	}
	bridge = (&wires{seen: c.given.Observed}).device(n, h)
	has = seen.MTUs[bridge]
	return bridge, has, has != 0 && has != mtu
}

// checkNetwork warns once of a network whose block states another MTU than its bridge has. That is the user's word, so
// it takes effect.
func (c mtuCheck) checkNetwork(n *spec.Network, h *spec.Host) {
	bridge, has, differs := c.differs(n, h, n.MTU)
	if !differs || c.warned[n.Address] || !c.given.Owns(n.Address) {
		return
	}
	c.warned[n.Address] = true
	effect := "Unless the bridge's MTU is pinned, a guest of this network lowers it for the host and for all other " +
		"guests on it. Pin it as docs/guests/networks.md says, or remove mtu and restart the network's guests."
	if n.MTU > has {
		effect = "Larger packets are lost on the bridge's other ports, and a bridge without any takes this MTU for " +
			"all its guests. Give the bridge and its uplink this MTU, or remove mtu."
	}
	c.out.Warn(plan.Message{
		Code: plan.CodeMTU, Address: n.Address, Source: n.Source, Detail: []string{effect},
		Summary: fmt.Sprintf("%s has the MTU %d, but %s on %s has %d", n.Address, n.MTU, bridge, h.Name, has),
	})
}

// checkAdoption names a host to which a guest won't move live.
func (c mtuCheck) checkAdoption(in *state.Instance, nic state.NIC, n *spec.Network) {
	seen := c.given.Observed.Hosts[in.Host]
	if seen == nil || seen.Inspected[in.UUID] == nil {
		return
	}
	mtu := seen.Inspected[in.UUID].MTUs[nic.MAC]
	for i := 0; mtu != 0 && i < len(c.given.Spec.Hosts); i++ {
		h := &c.given.Spec.Hosts[i]
		if bridge, has, differs := c.differs(n, h, mtu); differs && (h.Address != in.Host || in.Found.Nova) {
			summary := fmt.Sprintf("%s has the MTU %d, but %s on %s has %d", in.Address, mtu, bridge, h.Name, has)
			c.warnOfGuest(in, summary,
				"It doesn't move live to such a bridge, whose MTU it could change for all that are on it. When it "+
					"starts there, as after "+advise.Command("migrate -cold %s", in.Address)+", it gets the bridge's.",
				n, mtu)
			return
		}
	}
}

// checkRestart says that a guest leaves its MTU behind in a move.
func (c mtuCheck) checkRestart(in *state.Instance, nic state.NIC, n *spec.Network, to *spec.Host) {
	mtu := c.given.VerdictOn(in).MTUs[nic.MAC]
	if bridge, has, differs := c.differs(n, to, mtu); differs {
		c.warnOfGuest(in, fmt.Sprintf("%s gets the MTU %d of %s on %s in place of its %d", in.Address, has, bridge,
			to.Name, mtu), "An MTU that is set inside the guest stays, and must not be larger.", n, mtu)
	}
}

func (c mtuCheck) warnOfGuest(in *state.Instance, summary, effect string, n *spec.Network, mtu int) {
	if !c.given.Owns(in.Address) || !c.given.Owns(n.Address) { // The way out is not this stack's to take.
		return
	}
	c.out.Warn(plan.Message{Code: plan.CodeMTU, Address: in.Address, Summary: summary, Detail: []string{
		effect,
		fmt.Sprintf("To keep its own, pin the bridge's MTU as docs/guests/networks.md says, and write mtu = %d in %s.",
			mtu, n.Address),
	}})
}
