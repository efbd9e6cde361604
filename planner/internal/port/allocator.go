package port

import (
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Allocator hands out MAC and IP addresses, each at most once in a plan.
type Allocator struct {
	given *input.Given
	draft *draft.Draft

	subnets map[spec.Address]*subnet // by network; built on first use
	macs    map[string]spec.Address  // instances by MAC address; built on first use
}

// NewAllocator returns an allocator that avoids the addresses used by the record, the spec and the draft's jobs.
func NewAllocator(given *input.Given, out *draft.Draft) *Allocator {
	return &Allocator{given: given, draft: out, subnets: map[spec.Address]*subnet{}}
}

// Assign gives each NIC of a new instance its MAC and IP address. It also returns the terminations that must first
// release one of these addresses. On failure it adds an error and returns false.
func (al *Allocator) Assign(in *spec.Instance) (nics []state.NIC, after []*draft.Job, ok bool) {
	for i, n := range in.NICs {
		nic := state.NIC{Name: Name(n, i), Network: n.Network, MAC: n.MAC, Model: n.Model}
		if nic.MAC == "" {
			nic.MAC = al.deriveMAC(in.Address, nic.Name)
		} else if holder := al.holderOfMAC(nic.MAC); holder != "" && holder.Tenant() != in.Address.Tenant() {
			al.draft.Fail(plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s can't have MAC %s: it belongs to %s",
					in.Address, nic.MAC, al.given.Describe(holder))})
			return nil, nil, false
		}
		network := al.given.Index.Networks[n.Network]
		if network == nil {
			nics = append(nics, nic)
			continue
		}
		ip, wait, err := al.assignIP(in, n, network)
		if err != nil {
			al.reportUnassigned(in, network, err)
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

// Reassign gives the undeleted instance b its former IP addresses, or new ones where those are taken. On failure it
// adds an error and returns false.
func (al *Allocator) Reassign(in *spec.Instance, b *state.Instance) bool {
	nics := make([]state.NIC, len(b.NICs))
	for i, n := range b.NICs {
		nics[i] = n
		network := al.given.Index.Networks[n.Network]
		if network == nil {
			al.draft.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s had an interface in %s, which isn't in the spec any more",
					in.Address, n.Network)})
			return false
		}
		a := al.subnetOf(network)
		if a.pool == nil || n.IP == "" || a.holders[n.IP] == in.Address {
			continue
		}
		if free, err := a.pool.Take(n.IP); err == nil && free {
			a.holders[n.IP] = in.Address
			continue
		}
		ip, err := a.pool.Next()
		if err != nil {
			al.reportUnassigned(in, network, err)
			return false
		}
		a.holders[ip], nics[i].IP = in.Address, ip
	}
	b.NICs = nics
	return true
}

// deriveMAC returns an unused MAC address for a new NIC. The first candidate can be taken: a renamed instance keeps the
// MAC that was derived from its former address.
func (al *Allocator) deriveMAC(a spec.Address, nic string) string {
	mac := state.MAC(al.given.ClusterID(), a, nic)
	for n := 2; al.holderOfMAC(mac) != "" && al.holderOfMAC(mac) != a; n++ {
		mac = state.MAC(al.given.ClusterID(), spec.Address(fmt.Sprintf("%s#%d", a, n)), nic)
	}
	return mac
}

// holderOfMAC returns the recorded instance that has a MAC address, or "".
func (al *Allocator) holderOfMAC(mac string) spec.Address {
	if al.macs == nil {
		al.macs = make(map[string]spec.Address, al.given.State.Instances.Len())
		note := func(in *state.Instance) {
			for _, n := range in.NICs {
				al.macs[n.MAC] = in.Address
			}
		}
		for _, in := range al.given.State.Instances.All() {
			note(in)
		}
		for _, s := range al.given.State.Shelved.All() {
			note(&s.Instance)
		}
	}
	return al.macs[mac]
}

// Reasons for which a fixed_ip cannot be assigned.
var (
	errTaken    = errors.New("address taken")
	errReserved = errors.New("no address for a guest")
)

// assignIP returns the IP address of one NIC, and the termination that must release it first, if any.
func (al *Allocator) assignIP(in *spec.Instance, n spec.NIC, network *spec.Network) (string, *draft.Job, error) {
	a := al.subnetOf(network)
	n.FixedIP = spec.CanonicalIP(n.FixedIP)
	switch {
	case a.err != nil:
		return "", nil, a.err
	case n.FixedIP != "":
		if purpose := a.reservedFor(in, n.FixedIP, network); purpose != "" {
			return "", nil, fmt.Errorf("%w: fixed_ip %s is %s", errReserved, n.FixedIP, purpose)
		}
		ip := spec.CanonicalIP(n.FixedIP)
		holder := a.holders[ip]
		if a.pool == nil || holder == in.Address {
			return n.FixedIP, nil, nil
		}
		if leaving := al.draft.Terminations[holder]; leaving != nil {
			a.holders[ip] = in.Address
			return n.FixedIP, leaving, nil
		}
		if holder == "" {
			return "", nil, fmt.Errorf("%w: fixed_ip %s is the gateway's, or not in %s",
				errTaken, n.FixedIP, network.CIDR)
		}
		return "", nil, fmt.Errorf("%w: fixed_ip %s belongs to %s", errTaken, n.FixedIP, al.given.Describe(holder))
	case a.pool == nil:
		return "", nil, nil
	}
	ip, err := a.pool.Next()
	if err == nil {
		a.holders[ip] = in.Address
	}
	return ip, nil, err
}

func (al *Allocator) reportUnassigned(in *spec.Instance, network *spec.Network, err error) {
	m := plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s gets no address on %s: %v", in.Address, network.Name, err)}
	if errors.Is(err, state.ErrNoAddress) {
		m.Code = plan.CodeNoAddress
		m.Detail = []string{
			fmt.Sprintf("%d addresses of %s are in use. Make its allocation_pool larger, or remove instances.",
				len(al.subnets[network.Address].holders), network.Address),
		}
	}
	al.draft.Fail(m)
}
