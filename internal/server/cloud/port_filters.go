package cloud

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// attrOpen is set if a port has no port security, or if the new ports of a network have none.
const attrOpen = "open"

// maxAllowed is how many allowed address pairs a port can have.
const maxAllowed = 64

// PortFilter is what a port may send.
type PortFilter struct {
	Open    bool     // it has no port security
	Allowed []string // further source addresses and subnets
}

func filterOfBlock(n spec.NIC) PortFilter {
	return PortFilter{n.PortSecurity == spec.PortSecurityOff, n.AllowedAddresses}
}

func (f PortFilter) applyToBlock(n spec.NIC) spec.NIC {
	n.PortSecurity, n.AllowedAddresses = "", f.Allowed
	if f.Open {
		n.PortSecurity = spec.PortSecurityOff
	}
	return n
}

func (f PortFilter) applyTo(p *state.Put) {
	SetAttribute(p, attrOpen, flagText(f.Open))
	SetAttribute(p, state.PortAllowed, strings.Join(f.Allowed, " "))
}

// HasPortSecurity reports whether a network's new ports have port security, unless they say otherwise.
func HasPortSecurity(n Network) bool { return n.Attribute(attrOpen) == "" }

// defaultFilter returns the filter of a project's new port that asks for none.
func (v *View) defaultFilter(tenant string, network spec.Address) PortFilter {
	o, ok := v.State.Objects.Get(string(network))
	return PortFilter{Open: ok && o.Attributes[attrOpen] != "" && network.Tenant() == tenant}
}

// setPortSecurity sets the default of a network's new ports, unless on is nil.
func setPortSecurity(network *state.Put, on *bool) {
	if on != nil {
		SetAttribute(network, attrOpen, flagText(!*on))
	}
}

// filterAfter returns the filter that a port has after an edit. As in Neutron, only the project that has the network
// can loosen it. That binds admins too, because plans keep every tenant filtered on the networks of others.
func (v *View) filterAfter(p *Port, e PortEdit) (f PortFilter, err error) {
	if f = p.PortFilter; e.PortSecurity != nil {
		f.Open = !*e.PortSecurity
	}
	if (f.Open && !p.Open || len(e.Allowed) > 0) && p.Network.Tenant() != p.Tenant {
		return f, Errorf(Forbidden, "A port can have allowed_address_pairs, or port_security_enabled false, "+
			"only on a network of its own project. Make one with `openstack network create`.")
	}
	if e.Allowed != nil {
		f.Allowed, err = canonicalSources(e.Allowed)
	}
	groups := e.SecurityGroups
	if groups == nil {
		groups = p.SecurityGroups
	}
	if err == nil && f.Open && len(groups)+len(f.Allowed) > 0 {
		err = Errorf(Conflict, "A port without port security has no security groups and no allowed address pairs. "+
			"Send security_groups and allowed_address_pairs as empty lists, or port_security_enabled as true.")
	}
	return f, err
}

func canonicalSources(texts []string) (all []string, _ error) {
	if len(texts) > maxAllowed {
		return nil, Errorf(Invalid, "The number of allowed address pairs exceeds the maximum %d.", maxAllowed)
	}
	for _, text := range texts {
		if _, ok := spec.ParseSource(text); !ok || strings.Contains(text, "%") {
			return nil, Errorf(Invalid, "Invalid input for allowed_address_pairs: %.60q is neither an IP address, nor "+
				"a subnet without host bits.", text)
		}
		if text = spec.CanonicalIP(text); slices.Contains(all, text) {
			return nil, Errorf(Invalid, "Request contains duplicate address pair: ip_address %s.", text)
		}
		all = append(all, text)
	}
	return all, nil
}

// checkPairMACs refuses pairs with another MAC address than the port's, which is the only one that its filter passes.
func (e PortEdit) checkPairMACs(own string) error {
	if slices.ContainsFunc(e.PairMACs, func(mac string) bool { return mac != "" && !strings.EqualFold(mac, own) }) {
		return Errorf(NotImplemented, "An allowed address pair has the MAC address of its port. "+
			"To send from another, set port_security_enabled to false.")
	}
	return nil
}

// macAfter returns the MAC address that a port has after an edit. It is unique in the fleet.
func (v *View) macAfter(p *Port, e PortEdit) (string, error) {
	if e.MAC == "" || strings.EqualFold(e.MAC, p.MAC) {
		return p.MAC, e.checkPairMACs(p.MAC)
	}
	if p.Network.Tenant() != p.Tenant {
		if err := v.RequireAdmin("choose a mac_address on the network of another project"); err != nil {
			return "", err
		}
	}
	const ofTapDevices = 0xfe // libvirt gives the host's end of a NIC the guest's address with this first byte.
	switch mac, err := net.ParseMAC(e.MAC); {
	case err != nil || len(mac) != 6 || mac[0]&1 == 1 || mac[0] == ofTapDevices || slices.Max(mac) == 0:
		return "", Errorf(Invalid, "Invalid input for mac_address: %.40q is not a unicast address such as "+
			"52:54:00:12:34:56, or begins with fe.", e.MAC)
	case p.Server != nil:
		return "", Errorf(Conflict, "Port %s is in use: detach it to change its MAC address.", p.ID).Because(InUse)
	case v.isMACTaken(mac.String()):
		return "", Errorf(Conflict, "MAC address %s is in use.", mac).Because(InUse)
	default:
		return mac.String(), e.checkPairMACs(mac.String())
	}
}

// isMACTaken reports whether a port or an instance of any stack has a MAC address, or wants it.
func (v *View) isMACTaken(mac string) bool {
	has := func(n state.NIC) bool { return strings.EqualFold(n.MAC, mac) }
	for _, in := range v.State.Instances.All() {
		if slices.ContainsFunc(in.NICs, has) {
			return true
		}
	}
	for _, s := range v.State.Shelved.All() {
		if slices.ContainsFunc(s.Instance.NICs, has) {
			return true
		}
	}
	for _, o := range v.State.Objects.All() {
		if o.Address.Kind() == state.PortKind && o.Attributes[attrMAC] == mac {
			return true
		}
	}
	all := v.State.Whole().Instances
	for i := range all {
		if slices.ContainsFunc(all[i].NICs, func(n spec.NIC) bool { return n.MAC == mac }) {
			return true
		}
	}
	return false
}

// blockOfPort returns the index of the NIC that stands for a server's port, or -1.
func blockOfPort(in *spec.Instance, p *Port) int {
	return slices.IndexFunc(in.NICs, func(n spec.NIC) bool { return n.MAC == p.MAC || n.MAC == "" && n.Name == p.nic })
}

// regroupPort gives the server of a port the groups with the ids, which all its ports with port security share.
func (v *View) regroupPort(ctx context.Context, port *Port, ids []string) error {
	s, has := port.Server, port.SecurityGroups
	if port.Open && len(s.Block().SecurityGroups) > 0 {
		has = idsOfGroups(v.SecurityGroupsOf(s))
	}
	switch {
	case isSameSet(ids, has):
		return nil
	case slices.ContainsFunc(v.PortsOf(s), func(other *Port) bool { return other.ID != port.ID && !other.Open }):
		return Errorf(Conflict, "All ports of a server have the same security groups. Change those of server %s, or "+
			"turn off port security in the same request.", s.ID)
	}
	return v.SetSecurityGroups(ctx, s.ID, ids)
}

// putsOfFilter returns the Put that gives the server of a port another filter for it, if one is needed.
func (v *View) putsOfFilter(port *Port, f PortFilter) ([]state.Put, error) {
	s := port.Server
	if s == nil || f.Open == port.Open && slices.Equal(f.Allowed, port.Allowed) {
		return nil, nil
	}
	p, err := v.putOfFilters(s, "set_port_security")
	if err != nil {
		return nil, err
	}
	in := p.Block.Instance
	at := blockOfPort(in, port)
	if at < 0 {
		return nil, wrongState(s, p.Action, "task_state", string(cmp.Or(s.Task, TaskUpdate))) // It is being detached.
	}
	in.NICs = slices.Clone(in.NICs)
	in.NICs[at] = f.applyToBlock(in.NICs[at])
	return []state.Put{p}, nil
}

// putOfFilters returns a Put for an edit of a server's filters, which may follow another at once.
func (v *View) putOfFilters(s *Server, action string) (state.Put, error) {
	p, err := v.PutOf(s)
	switch {
	case err != nil:
		return p, err
	case s.Object.Dormant:
		return p, wrongState(s, action, "vm_state", s.VMState())
	case s.Object.Change != nil && Task(s.Object.Change.Task) != TaskUpdate: // A new task would replace that one.
		return p, wrongState(s, action, "task_state", string(s.Task))
	}
	p.Action, p.Task = action, string(TaskUpdate)
	return p, nil
}
