package cloud

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// MaxPorts is how many ports clients can make in a project, apart from those that come with servers. Each takes an
// address that no quota counts.
const MaxPorts = 500

// The attributes of a port's object, beside state.PortNetwork and state.PortIP.
const (
	attrMAC  = state.PortMAC
	attrDown = "down" // set if admin_state_up is false
	// attrGroups has the ids of its groups until a server has it, each after a space. A space alone is the empty list.
	attrGroups = "security_groups"
)

// Port is a network interface of a server, or addresses that a client has reserved for one.
type Port struct {
	ID, Name, Description string
	Tenant                string
	Object                *state.Object // nil if it came with its server
	Server                *Server       // nil if none has it
	Network               spec.Address
	MAC, IP               string   // IP is empty on a network without a subnet
	IPv6                  string   // beside IP; a port gets it with its server
	Down                  bool     // no server can take it
	SecurityGroups        []string // ids; nil if it lets all traffic pass that isn't spoofed
	DeviceTag             string
	Created, Updated      time.Time
	PortFilter

	nic string // the name of its server's NIC
}

// AllPorts returns the ports of all projects that the caller may see.
func (v *View) AllPorts() []*Port { return v.ports(v.AllServers(), v.Tenants()...) }

// portsOf returns the ports of a project that the caller may see.
func (v *View) portsOf(tenant string) []*Port {
	return v.ports(v.serversOf(v.entries(byProjectAge+tenant+keySep)), tenant)
}

// PortsOf returns the ports of a server, in the order of its interfaces.
func (v *View) PortsOf(s *Server) []*Port {
	return slices.DeleteFunc(v.ports([]*Server{s}, s.Address.Tenant()), func(p *Port) bool { return p.Server == nil })
}

// Port returns one of AllPorts by its id.
func (v *View) Port(id string) (*Port, error) {
	servers, tenants := v.serversOf(v.entries(byPort+id+keySep)), v.Tenants()
	for _, tenant := range tenants {
		for o := range v.State.ObjectsOf(tenant, state.PortKind) {
			if o.ID == id {
				servers = v.serversOf(v.entries(byMAC + o.Attributes[attrMAC] + keySep))
			}
		}
	}
	for _, p := range v.ports(servers, tenants...) {
		if p.ID == id && (v.IsAdmin() || p.Tenant == v.Tenant) {
			return p, nil
		}
	}
	return nil, Missing("Port", id)
}

// ports returns the ports of the servers, and then the other ones that clients have made in the projects.
func (v *View) ports(servers []*Server, tenants ...string) (all []*Port) {
	var made []*Port
	byMAC := map[[2]string]*Port{}
	for _, tenant := range tenants {
		for o := range v.State.ObjectsOf(tenant, state.PortKind) {
			p := portOfObject(o)
			made, byMAC[[2]string{tenant, p.MAC}] = append(made, p), p
		}
	}
	for _, s := range servers {
		for _, nic := range nicsOf(s) {
			p := byMAC[[2]string{s.Address.Tenant(), nic.MAC}]
			if p == nil {
				p = &Port{ID: v.portID(s, nic.MAC)}
				p.Created, p.Tenant = s.Created, s.Address.Tenant()
			}
			p.Server, p.Network, p.MAC, p.IP, p.Updated = s, nic.Network, nic.MAC, nic.IP, later(p.Updated, s.Updated)
			p.Open, p.Allowed, p.SecurityGroups = nic.Open, strings.Fields(nic.Allowed), nil
			p.IPv6, p.nic, p.DeviceTag = nic.IPv6, nic.Name, s.Attribute(state.AttrNICTag+nic.Name)
			if at := blockOfPort(s.Block(), p); at >= 0 && s.Object != nil && s.Object.Change != nil {
				p.PortFilter = filterOfBlock(s.Block().NICs[at]) // Clients read back at once what they have set.
			}
			if !p.Open && len(s.Block().SecurityGroups) > 0 {
				p.SecurityGroups = idsOfGroups(v.SecurityGroupsOf(s))
			}
			all = append(all, p)
		}
	}
	return append(all, slices.DeleteFunc(made, func(p *Port) bool { return p.Server != nil })...)
}

func portOfObject(o *state.Object) *Port {
	p := &Port{
		ID: o.ID, Name: o.Name, Description: o.Attributes[AttrDescription], Tenant: o.Address.Tenant(), Object: o,
		Network: spec.Address(o.Attributes[state.PortNetwork]),
		MAC:     o.Attributes[attrMAC], IP: o.Attributes[state.PortIP],
		Created: o.Created, Updated: o.Updated, Down: o.Attributes[attrDown] != "",
		PortFilter: PortFilter{o.Attributes[attrOpen] != "", strings.Fields(o.Attributes[state.PortAllowed])},
	}
	if groups := o.Attributes[attrGroups]; groups != "" && !p.Open {
		p.SecurityGroups = append([]string{}, strings.Fields(groups)...)
	}
	return p
}

// nicsOf returns the interfaces of a server. Before it is built, only those have addresses that were ports already.
func nicsOf(s *Server) (all []state.NIC) {
	if s.Have != nil {
		return s.Have.NICs
	}
	for _, n := range s.Block().NICs {
		if n.MAC != "" && s.Fault == nil {
			all = append(all, state.NIC{Name: n.Name, Network: n.Network, MAC: n.MAC, IP: n.FixedIP})
		}
	}
	return all
}

// idsOfGroups returns a list that is not nil.
func idsOfGroups(groups []SecurityGroup) []string {
	ids := []string{}
	for _, g := range groups {
		ids = append(ids, g.ID)
	}
	return ids
}

// PortEdit holds the port attributes that a client sets. Nil fields keep their current or default value.
type PortEdit struct {
	LabelEdit
	SecurityGroups []string
	Up             *bool
	PortSecurity   *bool
	// Allowed has the addresses of the allowed address pairs, and PairMACs their MAC addresses, which may be empty.
	Allowed, PairMACs []string
	MAC               string
}

// NewPort is a request for a port on the network with an id. IP may be empty.
type NewPort struct {
	PortEdit
	Network, IP string
}

// CreatePorts reserves a MAC address and an IP address for each port, all or none, and returns their ids.
func (v *View) CreatePorts(ctx context.Context, all []NewPort) (ids []string, err error) {
	var turns []string
	for _, port := range all {
		if turns = append(turns, port.Network); port.MAC != "" {
			turns = append(turns, attrMAC)
		}
	}
	err = v.editInTurns(ctx, turns, func() (puts []state.Put, _ error) {
		if !v.isOpenToClients() {
			return nil, v.ownedByFolder(spec.NewAddress(state.PortKind, "new").In(v.Tenant), spec.Source{})
		}
		if v.State.CountObjects(v.Tenant, state.PortKind)+len(all) > MaxPorts {
			return nil, Errorf(Forbidden,
				"Quota exceeded for resources: ['port']. A project has %d at most.", MaxPorts).
				Because(OverQuota)
		}
		var named []SecurityGroup
		ids = nil
		ahead := *v // It has the ports so far, so that the next gets another address.
		for _, port := range all {
			p, groups, err := ahead.putOfNewPort(port)
			if err != nil {
				return nil, err
			}
			ids, puts, named = append(ids, p.ID), append(puts, p), append(named, groups...)
			ahead.State.Objects = ahead.State.Objects.With(string(p.Address),
				&state.Object{Address: p.Address, Attributes: p.Attributes})
		}
		return append(v.putsOfImplied(named), puts...), nil
	})
	return ids, err
}

func (v *View) putOfNewPort(port NewPort) (p state.Put, groups []SecurityGroup, err error) {
	n, err := v.Networks().Find("Network", port.Network)
	if err != nil {
		return p, nil, err
	}
	ip, err := v.reserveIP(v.Tenant, n.Block, spec.CanonicalIP(port.IP))
	if err != nil {
		return p, nil, err
	}
	p = v.NewObject(state.PortKind, "port")
	plain := &Port{
		Tenant: v.Tenant, Network: n.Address, MAC: state.MAC(v.State.ClusterID, p.Address, state.PortKind),
		PortFilter: v.defaultFilter(v.Tenant, n.Address),
	}
	filter, filterErr := v.filterAfter(plain, port.PortEdit)
	mac, macErr := v.macAfter(plain, port.PortEdit)
	p.Name, p.Attributes = "", map[string]string{state.PortNetwork: string(n.Address), state.PortIP: ip, attrMAC: mac}
	if filter.applyTo(&p); filter.Open {
		port.SecurityGroups = []string{}
	}
	groups, err = v.groupsOrDefault(port.SecurityGroups)
	err = cmp.Or(filterErr, macErr, err, port.applyTo(&p, groups))
	return p, groups, err
}

func (e PortEdit) applyTo(p *state.Put, groups []SecurityGroup) error {
	if groups != nil {
		SetAttribute(p, attrGroups, " "+strings.Join(idsOfGroups(groups), " "))
	}
	if e.Up != nil && *e.Up {
		SetAttribute(p, attrDown, "")
	} else if e.Up != nil {
		SetAttribute(p, attrDown, "true")
	}
	return e.relabel(p)
}

// reserveIP checks the address of a new port, or chooses one. It takes the highest that is free, because a plan that is
// being computed meanwhile takes the lowest.
func (v *View) reserveIP(tenant string, n *spec.Network, ip string) (string, error) {
	switch {
	case ip != "" && n.CIDR == "":
		return "", Errorf(Invalid, "Network %s has no subnet.", n.Name)
	case ip != "" || n.CIDR == "":
		return ip, v.checkFixedIP(tenant, n.Address, ip, "")
	}
	first, last, err := n.Assignable()
	taken, rules := v.State.TakenIPs(n.Address, ""), v.addressRules()
	for a := last; err == nil && a.IsValid() && !a.Less(first); a = a.Prev() {
		use := newUse(tenant, n, a.String())
		if virtual, ok := rules.Virtual(use); ok { // One of IPv6 is too large to go through.
			a = virtual.Addr()
		} else if !taken[use.IP] && n.Reserved(a) == "" && rules.IsSpare(use) {
			return use.IP, nil
		}
	}
	return "", Errorf(Conflict, "No more IP addresses available on network %s.", n.Name)
}

// CheckFixedIP refuses an address that a new NIC on the network can't have. An empty one passes. mac is the NIC's if it
// is made from a port.
func (v *View) CheckFixedIP(network spec.Address, ip, mac string) error {
	return v.checkFixedIP(v.Tenant, network, ip, mac)
}

// checkFixedIP is CheckFixedIP for a project that needn't be the caller's.
func (v *View) checkFixedIP(tenant string, network spec.Address, ip, mac string) error {
	n := v.State.Desired.Index.Networks[network]
	if ip == "" || n == nil {
		return nil
	}
	address, err := netip.ParseAddr(ip)
	if err != nil || !n.Contains(ip) || n.ReservedFrom(tenant, address) != "" {
		return Errorf(Invalid, "Fixed IP %.60s is not a valid ip address for network %s.", ip, n.Name)
	}
	if err := v.checkAddressRules(tenant, n, ip); err != nil {
		return err
	}
	if v.State.TakenIPs(network, mac)[ip] {
		return Errorf(Invalid, "Fixed IP %s is already in use.", ip).Because(InUse)
	}
	return nil
}

// checkAddressRules refuses an address that a plan would refuse although it is free on its network.
func (v *View) checkAddressRules(tenant string, n *spec.Network, ip string) error {
	if o := v.addressRules().Check(newUse(tenant, n, ip)); o != nil {
		return Errorf(Invalid, "Fixed IP %s is %s. %s", ip, o.Is, o.Advice)
	}
	return nil
}

func (v *View) addressRules() *planner.AddressRules {
	return planner.NewAddressRules(v.State, v.Spec(), v.Observed)
}

// newUse describes an address for a port that a project doesn't have yet.
func newUse(tenant string, n *spec.Network, ip string) planner.AddressUse {
	return planner.AddressUse{Holder: spec.NewAddress(state.PortKind, "new").In(tenant), Network: n, IP: ip}
}

// UpdatePort edits a port. The groups of a server's port are those of the server.
func (v *View) UpdatePort(ctx context.Context, id string, e PortEdit) error {
	port, err := v.Port(id)
	if err = cmp.Or(err, v.RequireOperator()); err != nil {
		return err
	}
	var l Labels
	switch err := e.Apply(&l); {
	case err != nil:
		return err
	case port.Object == nil && (l.Name+l.Description != "" || len(l.Tags) > 0):
		return Errorf(NotImplemented, "A port that came with its server has no name, description or tags.")
	case port.Server != nil && e.Up != nil && !*e.Up:
		return Errorf(NotImplemented, "The port of a server can't be disabled. Detach it first.")
	}
	filter, filterErr := v.filterAfter(port, e)
	_, macErr := v.macAfter(port, e)
	if err = cmp.Or(filterErr, macErr); err == nil && port.Server != nil && e.SecurityGroups != nil && !filter.Open {
		err = v.regroupPort(ctx, port, e.SecurityGroups)
	}
	if err != nil {
		return err
	}
	turn := attrMAC
	if e.MAC == "" {
		turn = id
	}
	return v.editInTurn(ctx, turn, func() ([]state.Put, error) { return v.putsOfPortEdit(id, e) })
}

// putsOfPortEdit returns the Puts of a port's object and of its server, as far as it has them and they change.
func (v *View) putsOfPortEdit(id string, e PortEdit) ([]state.Put, error) {
	port, err := v.Port(id)
	if err != nil {
		return nil, err
	}
	filter, filterErr := v.filterAfter(port, e)
	mac, macErr := v.macAfter(port, e)
	puts, err := v.putsOfFilter(port, filter)
	if err = cmp.Or(filterErr, macErr, err); err != nil || port.Object == nil {
		return puts, err
	}
	own, p := *v, port.Object.Edit()
	own.Tenant = port.Tenant
	SetAttribute(&p, attrMAC, mac)
	filter.applyTo(&p)
	var groups []SecurityGroup
	if e.SecurityGroups != nil {
		groups, err = own.findGroups(e.SecurityGroups...)
	}
	err = cmp.Or(err, e.applyTo(&p, groups))
	return slices.Concat(puts, own.putsOfImplied(groups), []state.Put{p}), err
}

// isSameSet compares two lists of groups, for which nil differs from the empty list.
func isSameSet(a, b []string) bool {
	sorted := func(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }
	return (a == nil) == (b == nil) && slices.Equal(sorted(a), sorted(b))
}

// DeletePort deletes a port that no server has.
func (v *View) DeletePort(ctx context.Context, id string) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		port, err := v.Port(id)
		if err != nil {
			return nil, err
		}
		if s := port.Server; s != nil && (port.Object == nil || s.Task != TaskDelete) {
			return nil, Errorf(Conflict, "Port %s is in use: detach it from server %s first.", id, s.ID).
				Because(InUse)
		}
		p := port.Object.Edit()
		p.Delete, p.Action = true, "delete"
		return []state.Put{p}, nil
	})
}

// NICOfPort returns the element of Launch.NICs that gives a server the port with an id.
func (v *View) NICOfPort(id string) (spec.NIC, error) {
	switch p, err := v.Port(id); {
	case err != nil || p.Tenant != v.Tenant:
		return spec.NIC{}, Missing("Port", id)
	case p.Server != nil:
		return spec.NIC{}, Errorf(Conflict, "Port %s is still in use.", id).Because(InUse)
	case p.Down:
		return spec.NIC{}, Errorf(Conflict, "Port %s is disabled: set its admin_state_up first.", id)
	case v.State.Desired.Index.Networks[p.Network] == nil:
		return spec.NIC{}, Errorf(Invalid, "The network of port %s is gone.", id)
	default:
		return p.applyToBlock(spec.NIC{Network: p.Network, FixedIP: p.IP, MAC: p.MAC}), nil
	}
}

// groupsOfLaunch returns the groups of new servers. As in Nova a port brings its own, and the launch names those of the
// other interfaces. Here all must agree, because a host filters by the server.
func (v *View) groupsOfLaunch(l *Launch) ([]SecurityGroup, error) {
	groups, err := v.groupsOrDefault(l.SecurityGroups)
	if err != nil || !slices.ContainsFunc(l.NICs, func(n spec.NIC) bool { return n.MAC != "" }) {
		return groups, err
	}
	var named []string
	if groups != nil {
		named = idsOfGroups(groups)
	}
	ports := v.ports(nil, v.Tenant)
	var agreed []string
	isFirst := true
	for i, n := range l.NICs {
		ids := named
		if at := slices.IndexFunc(ports, func(p *Port) bool { return p.MAC == n.MAC }); at >= 0 {
			ids = ports[at].SecurityGroups
		}
		if n.MAC != "" && slices.ContainsFunc(l.NICs[:i], func(other spec.NIC) bool { return other.MAC == n.MAC }) {
			return nil, Errorf(Invalid, "A port is named twice.")
		}
		if n.PortSecurity == spec.PortSecurityOff {
			continue
		}
		if !isFirst && !isSameSet(ids, agreed) {
			return nil, Errorf(Invalid, "All ports of a server must have the same security groups.")
		}
		agreed, isFirst = ids, false
	}
	if agreed == nil { // An open port takes the groups that the launch names, rather than leave the server open.
		return groups, nil
	}
	return v.findGroups(agreed...)
}

// Status returns Neutron's status of the port.
func (p *Port) Status() string {
	if s := p.Server; s != nil && (s.Power == spec.Running || s.Power == spec.Paused || s.Power == spec.Rescued) {
		return "ACTIVE"
	}
	return "DOWN"
}
