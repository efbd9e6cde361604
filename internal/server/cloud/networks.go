package cloud

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Network is a network as clients see it.
type Network = Item[spec.Network]

// AllNetworks is Networks with those of all projects that the caller may see.
func (v *View) AllNetworks() Items[spec.Network] {
	if !v.IsAdmin() {
		return v.Networks()
	}
	all := ofAllProjects(v, v.Spec().Networks)
	for i, n := range all {
		all[i].Shared = n.Block.Sharing.Shares(n.Address)
	}
	return all
}

// NetworkEdit holds the network attributes that a client sets. Nil fields keep their current or default value.
type NetworkEdit struct {
	LabelEdit
	PortSecurity *bool // see HasPortSecurity
}

// NewNetwork is a request for a network.
type NewNetwork struct {
	NetworkEdit
	// PhysicalNetwork and VLAN, where they are set, narrow the choice among the project's ranges.
	PhysicalNetwork string
	VLAN            int
}

// CreateNetworks commits networks, all or none, each in a free VLAN of the project's ranges. It returns their ids.
func (v *View) CreateNetworks(ctx context.Context, all []NewNetwork) (ids []string, err error) {
	err = v.editInTurn(ctx, "VLANs", func() (puts []state.Put, _ error) {
		if err := v.checkMayAddNetworks(); err != nil {
			return nil, err
		}
		ids = nil
		taken := maps.Collect(v.State.VLANs)
		for _, n := range all {
			p := v.NewObject("network", cmp.Or(*cmp.Or(n.Name, new("")), "network"))
			block := &spec.Network{Address: p.Address, Name: p.Address.Label()}
			p.Name, p.Block.Network = "", block
			setPortSecurity(&p, n.PortSecurity)
			err := cmp.Or(n.relabel(&p), v.chooseVLAN(n, block, taken))
			if err != nil {
				return nil, err
			}
			ids, puts, taken[block.SegmentationID] = append(ids, p.ID), append(puts, p), p.Address
		}
		return puts, nil
	})
	return ids, err
}

func (v *View) checkMayAddNetworks() error {
	if !v.isOpenToClients() {
		return v.ownedByFolder(spec.NewAddress("network", "new").In(v.Tenant), spec.Source{})
	}
	if len(v.State.QuotaOf(v.Tenant).Over(nil).VLANRanges) == 0 {
		return Errorf(Forbidden, "Project %s has no VLANs for networks of its own. The fleet's operators grant them "+
			"with network_vlan_ranges in a quota block, or share network blocks.", v.Tenant)
	}
	for _, h := range v.State.Hosts.All() {
		if h.Unread {
			return Errorf(Unavailable, "Any VLAN may be in use on a host that no takeover has read yet.")
		}
	}
	return nil
}

// chooseVLAN gives a block the first free VLAN that fits. The record refuses one that was taken meanwhile.
func (v *View) chooseVLAN(n NewNetwork, block *spec.Network, taken map[int]spec.Address) error {
	granted := false
	for _, r := range v.State.QuotaOf(v.Tenant).VLANRanges {
		if n.PhysicalNetwork != "" && n.PhysicalNetwork != r.PhysicalNetwork || n.VLAN != 0 && !r.Contains(n.VLAN) {
			continue
		}
		granted = true
		for id := cmp.Or(n.VLAN, r.First); id <= cmp.Or(n.VLAN, r.Last); id++ {
			if taken[id] == "" {
				block.PhysicalNetwork, block.SegmentationID = r.PhysicalNetwork, id
				return nil
			}
		}
	}
	switch {
	case !granted:
		return Errorf(Invalid, "That physical network or VLAN is outside the project's network_vlan_ranges.")
	case n.VLAN != 0:
		return Errorf(Conflict, "VLAN %d is in use.", n.VLAN).Because(InUse)
	}
	return Errorf(Unavailable, "Unable to create the network: all VLANs of the project's ranges are in use.")
}

// putOfNetwork returns a Put for a network that the API owns, with a copy of its block to edit.
func (v *View) putOfNetwork(id string) (state.Put, error) {
	n, err := v.AllNetworks().Find("Network", id)
	if err == nil {
		err = v.RequireAPIOwner(n.Address, n.Block.Source)
	}
	if err != nil {
		return state.Put{}, err
	}
	p := n.Object.Edit()
	p.Block.Network = new(*n.Block)
	return p, nil
}

// editNetwork commits an edit of a network. No port is made on it meanwhile.
func (v *View) editNetwork(ctx context.Context, id string, edit func(*state.Put) error) error {
	return v.editInTurn(ctx, id, func() ([]state.Put, error) {
		p, err := v.putOfNetwork(id)
		if err == nil {
			err = edit(&p)
		}
		return []state.Put{p}, err
	})
}

// RelabelNetwork edits the labels of a network.
func (v *View) RelabelNetwork(ctx context.Context, id string, e LabelEdit) error {
	return v.editNetwork(ctx, id, e.relabel)
}

// UpdateNetwork edits a network. The ports that it has keep their port security.
func (v *View) UpdateNetwork(ctx context.Context, id string, e NetworkEdit) error {
	return v.editNetwork(ctx, id, func(p *state.Put) error {
		setPortSecurity(p, e.PortSecurity)
		return e.relabel(p)
	})
}

// DeleteNetwork deletes a network without ports, and its subnets. Its VLAN is free once the last guest has left it.
func (v *View) DeleteNetwork(ctx context.Context, id string) error {
	return v.editNetwork(ctx, id, func(p *state.Put) error {
		p.Delete, p.Action = true, "delete"
		if len(v.portsOn(p.Address)) > 0 {
			return Errorf(Conflict, "Network %s is in use: one or more ports are still on it.", id).Because(InUse)
		}
		return nil
	})
}

// portsOn returns the ports on a network of the API, with a stand-in for each that a server is about to get. It leaves
// out those that are going with their servers.
func (v *View) portsOn(network spec.Address) []*Port {
	all := slices.DeleteFunc(v.portsOf(network.Tenant()), func(p *Port) bool {
		return p.Network != network || p.Object == nil && p.Server.Task == TaskDelete
	})
	for o := range v.State.ObjectsOf(network.Tenant(), "instance") {
		if in := o.Block.Instance; in != nil && !o.Dormant &&
			slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.Network == network }) {
			all = append(all, &Port{Network: network, Server: v.ServerAt(o.Address)})
		}
	}
	return all
}

// checkBootable refuses a new NIC on a network of the API that has no subnet, as Nova does.
func (v *View) checkBootable(network spec.Address) error {
	switch o, ok := v.State.Objects.Get(string(network)); {
	case !ok || o.Block.Network == nil:
	case o.Deleted:
		return Missing("Network", o.ID)
	case o.Block.Network.CIDR == "":
		return Errorf(Invalid, "Network %s requires a subnet in order to boot instances on.", o.ID)
	}
	return nil
}
