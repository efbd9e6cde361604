package cloud

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// AttachInterface begins to give the server with an id another NIC: that of a port, or one on a network. It returns
// the port, which is the server's once the NIC is plugged in.
func (v *View) AttachInterface(ctx context.Context, server string, asked spec.NIC, tag string) (port *Port, err error) {
	turn := v.IDOf(asked.Network) // as in CreatePort, which would else choose the same address
	err = v.editNICs(ctx, turn, server, "attach_interface", func(s *Server, p *state.Put) (err error) {
		in := p.Block.Instance
		if len(in.NICs) >= maxNICs {
			return Errorf(Invalid, "A server has %d network interfaces at most.", maxNICs)
		}
		nic := asked
		for i := len(in.NICs); nic.Name == "" || hasNICName(in, nic.Name); i++ {
			nic.Name = fmt.Sprint("nic", i)
		}
		if nic.MAC != "" {
			port, err = v.portToAttach(s, nic)
		} else {
			port, err = v.newPortOf(s, &nic)
		}
		in.NICs = append(in.NICs, nic)
		if SetAttribute(p, state.AttrNICTag+nic.Name, tag); err == nil {
			port.DeviceTag = tag
		}
		return cmp.Or(v.checkBootable(nic.Network), err)
	})
	return port, err
}

func hasNICName(in *spec.Instance, name string) bool {
	return slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.Name == name })
}

// newPortOf chooses the addresses of a server's new NIC, which the answer to the client must name already.
func (v *View) newPortOf(s *Server, nic *spec.NIC) (_ *Port, err error) {
	network := v.State.Desired.Index.Networks[nic.Network]
	if network == nil {
		return nil, Missing("Network", v.IDOf(nic.Network))
	}
	filter := v.defaultFilter(s.Address.Tenant(), nic.Network)
	*nic = filter.applyToBlock(*nic)
	nic.MAC = state.MAC(v.State.ClusterID, s.Address, fmt.Sprint(nic.Name, "@", s.Object.Version))
	nic.FixedIP, err = v.reserveIP(s.Address.Tenant(), network, spec.CanonicalIP(nic.FixedIP))
	return &Port{ID: v.portID(s, nic.MAC), Network: nic.Network, MAC: nic.MAC, IP: nic.FixedIP}, err
}

// portToAttach returns the port that a NIC was made from, unless the server can't have it.
func (v *View) portToAttach(s *Server, nic spec.NIC) (*Port, error) {
	ports := v.ports(nil, s.Address.Tenant())
	at := slices.IndexFunc(ports, func(p *Port) bool { return p.MAC == nic.MAC })
	if at < 0 {
		return nil, Errorf(Invalid, "The port is of another project than the server.")
	}
	port := ports[at]
	for o := range v.State.ObjectsOf(port.Tenant, "instance") { // Another server may be about to get it.
		in := o.Block.Instance
		if in != nil && !o.Dormant && slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.MAC == nic.MAC }) {
			return nil, Errorf(Conflict, "Port %s is still in use.", port.ID).Because(InUse)
		}
	}
	if port.SecurityGroups != nil && !isSameSet(port.SecurityGroups, idsOfGroups(v.SecurityGroupsOf(s))) {
		return nil, Errorf(Invalid, "All ports of a server must have the same security groups.")
	}
	if n := v.State.Desired.Index.Networks[port.Network]; n != nil && port.IP != "" {
		return port, v.checkAddressRules(port.Tenant, n, port.IP) // The pool may have shrunk since the port was made.
	}
	return port, nil
}

// DetachInterface asks the guest of a server to release the NIC of a port. If it doesn't, the port stays attached.
func (v *View) DetachInterface(ctx context.Context, server, port string) error {
	return v.editNICs(ctx, server, server, "detach_interface", func(s *Server, put *state.Put) error {
		in := put.Block.Instance
		for _, p := range v.PortsOf(s) {
			if p.ID == port {
				in.NICs = slices.DeleteFunc(in.NICs, func(n spec.NIC) bool { return n.MAC == p.MAC })
				return nil
			}
		}
		return Missing("Port", port)
	})
}

// editNICs commits an edit of an idle server's NICs. edit gets them with their MACs, by which plans tell them apart.
func (v *View) editNICs(ctx context.Context, turn, id, action string, edit func(*Server, *state.Put) error) error {
	t := Transition{Action: action, From: onOrOff}
	return v.editInTurn(ctx, turn, func() ([]state.Put, error) {
		s, err := v.Server(id)
		if err != nil {
			return nil, err
		}
		p, err := v.PutOf(s)
		if err = cmp.Or(err, t.Check(s)); err != nil {
			return nil, err
		}
		if s.Have == nil {
			return nil, wrongState(s, action, "vm_state", s.VMState())
		}
		in := p.Block.Instance
		p.Action, p.Task, in.NICs = action, string(TaskUpdate), slices.Clone(in.NICs)
		// After the first such edit all have one, and the block may be ahead of the server.
		if slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.MAC == "" }) {
			in.NICs = s.Have.NICBlocks(in.NICs)
		}
		err = edit(s, &p)
		return []state.Put{p}, err
	})
}

// portID returns the id of a port that came with its server or its NIC.
func (v *View) portID(s *Server, mac string) string { return v.DeriveID("port " + s.ID + " " + mac) }
