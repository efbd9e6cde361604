package planner

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// addresses assigns the addresses of one network.
type addresses struct {
	pool    *state.AddressPool      // nil: nothing is assigned there
	holders map[string]spec.Address // address -> instance that has it, or is to have it
	had     map[string]spec.Address // the same, by the record alone
	err     error
}

// network returns the addresses of a network with what is taken of them: by the record, by what is
// being built, and by every fixed_ip of the spec, whether its instance has a place yet or not.
func (c *computation) network(n *spec.Network) *addresses {
	if a := c.networks[n.Address]; a != nil {
		return a
	}
	if len(c.networks) == 0 {
		c.loadNetworks()
	}
	return c.networks[n.Address]
}

func (c *computation) loadNetworks() {
	for i := range c.spec.Networks {
		n := &c.spec.Networks[i]
		a := &addresses{holders: map[string]spec.Address{}, had: map[string]spec.Address{}}
		a.pool, a.err = state.NewAddressPool(n)
		c.networks[n.Address] = a
	}
	for _, in := range c.st.Instances.All() {
		c.hold(in)
	}
	for _, s := range c.st.Shelved.All() {
		if c.index.Instances[s.Instance.Address] != nil {
			c.hold(&s.Instance)
		}
	}
	for _, jobs := range c.jobs {
		if jobs.op.Build != nil {
			c.hold(jobs.op.Build)
		}
	}
	for i := range c.spec.Instances {
		in := &c.spec.Instances[i]
		for _, n := range in.NICs {
			if n.FixedIP != "" {
				c.networks[n.Network].take(n.FixedIP, in.Address)
			}
		}
	}
}

func (c *computation) hold(in *state.Instance) {
	for _, n := range in.NICs {
		if a := c.networks[n.Network]; a != nil && n.IP != "" {
			a.take(n.IP, in.Address)
			a.had[spec.CanonicalIP(n.IP)] = in.Address
		}
	}
}

// take notes who has ip; the first one keeps it.
func (a *addresses) take(ip string, holder spec.Address) {
	ip = spec.CanonicalIP(ip)
	if a == nil || a.pool == nil {
		return
	}
	if free, err := a.pool.Take(ip); err == nil && free {
		a.holders[spec.CanonicalIP(ip)] = holder
	}
}

// assign gives every NIC of a new instance its MAC and address. It returns the operation that must be
// done before, when an address is still in the hands of an instance that goes, and false when it
// can't be done, which it has said.
func (c *computation) assign(in *spec.Instance) (nics []state.NIC, after []*job, ok bool) {
	for i, n := range in.NICs {
		nic := state.NIC{Name: nicName(n, i), Network: n.Network, MAC: n.MAC, Model: n.Model}
		if nic.MAC == "" {
			nic.MAC = c.freeMAC(in.Address, nic.Name)
		}
		network := c.index.Networks[n.Network]
		if network == nil {
			nics = append(nics, nic)
			continue
		}
		ip, wait, err := c.address(in, n, network)
		if err != nil {
			c.unassigned(in, network, err)
			return nil, nil, false
		}
		if wait != nil {
			after = append(after, wait)
		}
		nic.IP = ip
		nics = append(nics, nic)
	}
	return nics, after, true
}

// What is wrong with a fixed_ip.
var (
	errTaken    = errors.New("address taken")
	errReserved = errors.New("no address for a guest")
)

// reserved says whose an address is that no guest can have. One that was assigned before this was known stays with its
// guest.
func (a *addresses) reserved(in *spec.Instance, ip string, network *spec.Network) string {
	addr, err := netip.ParseAddr(ip)
	if err != nil || a.had[addr.String()] == in.Address {
		return ""
	}
	return network.Reserved(addr)
}

// freeMAC derives the MAC of a new interface. Who had the address before may have another one now, and keeps the MAC
// that was derived from it.
func (c *computation) freeMAC(a spec.Address, nic string) string {
	if c.macs == nil {
		c.macs = map[string]spec.Address{}
		note := func(in *state.Instance) {
			for _, n := range in.NICs {
				c.macs[n.MAC] = in.Address
			}
		}
		for _, in := range c.st.Instances.All() {
			note(in)
		}
		for _, s := range c.st.Shelved.All() {
			note(&s.Instance)
		}
	}
	mac := state.MAC(c.cluster(), a, nic)
	for n := 2; c.macs[mac] != "" && c.macs[mac] != a; n++ {
		mac = state.MAC(c.cluster(), spec.Address(fmt.Sprintf("%s#%d", a, n)), nic)
	}
	return mac
}

func (c *computation) address(in *spec.Instance, n spec.NIC, network *spec.Network) (string, *job, error) {
	a := c.network(network)
	n.FixedIP = spec.CanonicalIP(n.FixedIP)
	switch {
	case a.err != nil:
		return "", nil, a.err
	case n.FixedIP != "":
		if whose := a.reserved(in, n.FixedIP, network); whose != "" {
			return "", nil, fmt.Errorf("%w: fixed_ip %s is %s", errReserved, n.FixedIP, whose)
		}
		ip := spec.CanonicalIP(n.FixedIP)
		holder := a.holders[ip]
		if a.pool == nil || holder == in.Address {
			return n.FixedIP, nil, nil
		}
		if leaving := c.gone[holder]; leaving != nil {
			a.holders[ip] = in.Address
			return n.FixedIP, leaving, nil
		}
		if holder == "" {
			return "", nil, fmt.Errorf("%w: fixed_ip %s is the gateway's, or not in %s",
				errTaken, n.FixedIP, network.CIDR)
		}
		return "", nil, fmt.Errorf("%w: fixed_ip %s belongs to %s", errTaken, n.FixedIP, holder)
	case a.pool == nil:
		return "", nil, nil
	}
	ip, err := a.pool.Next()
	if err == nil {
		a.holders[ip] = in.Address
	}
	return ip, nil, err
}

func (c *computation) unassigned(in *spec.Instance, network *spec.Network, err error) {
	m := Message{Code: CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s gets no address on %s: %v", in.Address, network.Name, err)}
	if errors.Is(err, state.ErrNoAddress) {
		m.Code = CodeNoAddress
		m.Detail = []string{
			fmt.Sprintf("%d addresses of %s are in use. Make its allocation_pool larger, or remove instances.",
				len(c.networks[network.Address].holders), network.Address),
		}
	}
	c.fail(m)
}

// nobody is the name space of identities while there is no record: a first plan before init.
const nobody = "00000000-0000-0000-0000-000000000000"

func (c *computation) cluster() string {
	if c.st.ClusterID == "" {
		return nobody
	}
	return c.st.ClusterID
}
