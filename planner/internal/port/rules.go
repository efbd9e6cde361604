package port

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Rules holds the restrictions on an IP address that is free in its own network block: the limits for other stacks, the
// hosts' addresses, and other blocks on the same wire. It is not safe for concurrent use.
type Rules struct {
	networks map[spec.Address]*spec.Network
	wires    *wires
	overlaps map[spec.Address]bool       // the networks whose subnets overlap another of their stack
	uses     map[stackIP][]Use           // on those networks, the oldest first
	servers  map[stackIP][]*spec.Network // the networks that name an address as a router or name server
	storage  map[string]bool             // the addresses of Ceph's monitors
	virtual  virtualAddresses
}

// stackIP is an IP address on the networks of one stack. Those of different stacks never share a wire.
type stackIP struct{ tenant, ip string }

// Use is an IP address, in canonical form, that an instance or port has or wants on a network.
type Use struct {
	Holder  spec.Address
	Network *spec.Network
	VLAN    int
	IP      string
}

func (u Use) key() stackIP { return stackIP{u.Network.Address.Tenant(), u.IP} }

// Obstacle is the reason against a Use. It names nothing that a tenant may not know.
type Obstacle struct {
	Is     string // completes "the address is"
	Advice string
	holder spec.Address // who has the address, if that is the reason
}

func (o *Obstacle) Error() string { return o.Is }

// NewRules returns the rules for the networks of s, with the addresses that st and s give out.
func NewRules(st state.State, s *spec.Spec, obs *observed.Fleet) *Rules {
	r := &Rules{
		networks: map[spec.Address]*spec.Network{}, wires: newWires(s.Hosts, obs), overlaps: findOverlaps(s.Networks),
		uses: map[stackIP][]Use{}, servers: map[stackIP][]*spec.Network{},
	}
	for i := range s.Networks {
		n := &s.Networks[i]
		r.networks[n.Address] = n
		for _, ip := range append(n.Routers(), n.DNS...) {
			key := stackIP{n.Address.Tenant(), spec.CanonicalIP(ip)}
			r.servers[key] = append(r.servers[key], n)
		}
	}
	r.storage = listMonitors(s)
	r.collectVirtualAddresses(st, s)
	if len(r.overlaps) > 0 {
		r.loadUses(st, s)
	}
	return r
}

func listMonitors(s *spec.Spec) map[string]bool {
	all := map[string]bool{}
	for i := range s.Pools {
		for k := 0; s.Pools[i].Ceph != nil && k < len(s.Pools[i].Ceph.Monitors); k++ {
			monitor := s.Pools[i].Ceph.Monitors[k]
			if withPort, err := netip.ParseAddrPort(monitor); err == nil {
				monitor = withPort.Addr().String()
			}
			all[canonical(strings.Trim(monitor, "[]"))] = true
		}
	}
	return all
}

func findOverlaps(networks []spec.Network) map[spec.Address]bool {
	type subnet struct {
		network spec.Address
		prefix  netip.Prefix
	}
	var all []subnet
	for i := range networks {
		for _, cidr := range [...]string{networks[i].CIDR, networks[i].IPv6CIDR} {
			if prefix, err := netip.ParsePrefix(cidr); err == nil {
				all = append(all, subnet{networks[i].Address, prefix.Masked()})
			}
		}
	}
	slices.SortFunc(all, func(a, b subnet) int { // Enclosing subnets come first.
		return cmp.Or(a.prefix.Addr().Compare(b.prefix.Addr()), a.prefix.Bits()-b.prefix.Bits())
	})
	overlaps, widest := map[spec.Address]bool{}, map[string]subnet{}
	for _, s := range all {
		if outer := widest[s.network.Tenant()]; outer.prefix.Overlaps(s.prefix) {
			overlaps[outer.network], overlaps[s.network] = true, true
		} else {
			widest[s.network.Tenant()] = s
		}
	}
	return overlaps
}

func (r *Rules) loadUses(st state.State, s *spec.Spec) {
	for _, in := range st.Instances.All() {
		r.note(r.usesOf(nil, in)...)
	}
	for _, shelved := range st.Shelved.All() {
		r.note(r.usesOf(nil, &shelved.Instance)...)
	}
	for op := range st.Open() {
		if op.Action == state.Rewire {
			r.note(r.usesOf(nil, op.Build)...)
		}
	}
	for _, o := range st.Objects.All() {
		n := r.networks[spec.Address(o.Attributes[state.PortNetwork])]
		if n != nil && o.Address.Kind() == state.PortKind {
			r.note(Use{o.Address, n, 0, o.Attributes[state.PortIP]})
		}
	}
	for i := range s.Instances {
		for _, n := range s.Instances[i].NICs {
			for _, ip := range n.FixedIPs() {
				u := Use{s.Instances[i].Address, r.networks[n.Network], n.VLAN, spec.CanonicalIP(ip)}
				if u.Network != nil && r.checkStack(u) == nil {
					r.note(u)
				}
			}
		}
	}
}

// usesOf appends the addresses that an instance has on the networks of the spec.
func (r *Rules) usesOf(all []Use, in *state.Instance) []Use {
	for _, n := range in.NICs {
		if network := r.networks[n.Network]; network != nil {
			for ip := range n.IPs {
				all = append(all, Use{in.Address, network, n.VLAN, canonical(ip)})
			}
		}
	}
	return all
}

func (r *Rules) note(uses ...Use) {
	for _, u := range uses {
		if r.overlaps[u.Network.Address] {
			r.uses[u.key()] = append(r.uses[u.key()], u)
		}
	}
}

// inherit puts u first among the uses of its address, so that no second instance gets it from the holder that leaves.
func (r *Rules) inherit(u Use) { r.uses[u.key()] = slices.Insert(r.uses[u.key()], 0, u) }

// Check returns the obstacle to an address that is asked for by name, or nil.
func (r *Rules) Check(u Use) *Obstacle {
	if o := cmp.Or(r.checkStack(u), r.wires.checkHosts(u)); o != nil {
		return o
	}
	for _, other := range r.uses[u.key()] {
		if other == u { // Whoever came later has the problem.
			break
		}
		if other.Holder != u.Holder && r.collide(u, other) {
			return &Obstacle{Is: "in use on the same wire, through another network block", holder: other.Holder,
				Advice: adviseIsolated(u.Network)}
		}
	}
	return nil
}

// IsSpare reports whether an address of the allocation pool may go to a NIC that asks for none in particular.
func (r *Rules) IsSpare(u Use) bool {
	_, isVirtual := r.Virtual(u)
	return !isVirtual && !r.isServer(u) && !isLikelyRouter(u) && r.wires.checkHosts(u) == nil &&
		r.wires.findUser(u) == nil && (!r.storage[u.IP] || u.Network.Address.Tenant() != "" || u.Network.Isolated) &&
		!slices.ContainsFunc(r.uses[u.key()], func(other Use) bool { return r.collide(u, other) })
}

func (r *Rules) collide(a, b Use) bool {
	return a.Network.Address != b.Network.Address && a.VLAN == b.VLAN && r.wires.connect(a.Network, b.Network)
}

func (r *Rules) isServer(u Use) bool {
	return slices.ContainsFunc(r.servers[u.key()], func(n *spec.Network) bool { return r.wires.connect(u.Network, n) })
}

// checkStack limits a stack on another's network. The network's own stack may run its routers and name servers.
func (r *Rules) checkStack(u Use) *Obstacle {
	n, tenant := u.Network, u.Holder.Tenant()
	const advice = "Use another address of the pool, or have the stack that owns %s %s."
	switch {
	case tenant == n.Address.Tenant():
		return nil
	case n.RoutesVia(u.IP):
		return &Obstacle{Is: "a router's address", Advice: fmt.Sprintf(advice, n.Address, "change its route blocks")}
	case tenant == "":
		return nil
	case r.isServer(u):
		return &Obstacle{Is: "the address of a name server or router", Advice: fmt.Sprintf(advice, n.Address,
			"take it out of dns or gateway, and into the allocation_pool")}
	}
	if _, isVirtual := r.Virtual(u); isVirtual {
		return &Obstacle{Is: "a virtual address of another stack's guests",
			Advice: fmt.Sprintf(advice, n.Address, "take it out of allowed_addresses")}
	}
	subnet, pool := n.SubnetOf(u.IP), "allocation_pool"
	if subnet != n {
		pool = "ipv6_allocation_pool"
	}
	first, last, err := subnet.Assignable()
	if err != nil {
		return &Obstacle{Is: "in no subnet of its kind", Advice: fmt.Sprintf(advice, n.Address, "give it a cidr")}
	}
	if a, _ := netip.ParseAddr(u.IP); a.Less(first) || last.Less(a) {
		return &Obstacle{Is: fmt.Sprintf("outside the %s (%s to %s) of another stack's network", pool, first, last),
			Advice: fmt.Sprintf(advice, n.Address, "widen its "+pool)}
	}
	return nil
}
