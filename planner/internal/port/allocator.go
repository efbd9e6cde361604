package port

import (
	"errors"
	"fmt"
	"slices"
	"strings"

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
	if RefuseUnfiltered(al.given, al.draft, in) {
		return nil, nil, false
	}
	for i, n := range in.NICs {
		nic := state.NIC{Name: Name(n, i), Network: n.Network, MAC: n.MAC, Model: n.Model, VLAN: n.VLAN}
		if nic.MAC == "" {
			nic.MAC = al.deriveMAC(in.Address, nic.Name, nil)
		} else if holder := al.holderOfMAC(nic.MAC); holder != "" && holder.Tenant() != in.Address.Tenant() {
			al.reportTakenMAC(in, nic.MAC, holder)
			return nil, nil, false
		}
		wait, ok := al.assignIPs(in, n, &nic, automatic{ip: true, ipv6: true})
		if !ok {
			return nil, nil, false
		}
		nics, after = append(nics, nic), append(after, wait...)
	}
	return nics, after, true
}

// automatic says in which subnets a NIC gets an address although its block names none.
type automatic struct{ ip, ipv6 bool }

// assignIPs gives nic the IP addresses that its block asks for and it lacks. It returns the terminations that must
// first release one of them. On failure it adds an error and returns false.
func (al *Allocator) assignIPs(
	in *spec.Instance, n spec.NIC, nic *state.NIC, auto automatic,
) (after []*draft.Job, ok bool) {
	network := al.given.Index.Networks[n.Network]
	if network == nil {
		return nil, true
	}
	a := al.subnetOf(network)
	assign := func(a *subnet, field, fixed string, at *string) bool {
		ip, wait, err := al.assignIP(in, a, field, spec.CanonicalIP(fixed))
		if err != nil {
			al.reportUnassigned(in, a, err)
		} else if *at = ip; wait != nil && !slices.Contains(after, wait) {
			after = append(after, wait)
		}
		return err == nil
	}
	if nic.IP == "" && (auto.ip || n.FixedIP != "") && !assign(a, "fixed_ip", n.FixedIP, &nic.IP) ||
		nic.IPv6 == "" && (auto.ipv6 || n.FixedIPv6 != "") && !assign(a.six, "fixed_ipv6", n.FixedIPv6, &nic.IPv6) {
		return nil, false
	}
	for _, ip := range n.ExtraIPs {
		if !nic.HasIP(ip) && !assign(a.of(ip), "extra_ips", ip, new(string)) {
			return nil, false
		}
	}
	nic.Extra = ExtraIPs(n)
	return after, true
}

func (al *Allocator) reportTakenMAC(in *spec.Instance, mac string, holder spec.Address) {
	al.draft.Fail(plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s can't have MAC %s: it belongs to %s", in.Address, mac, al.given.Describe(holder))})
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
		if !al.takeAgain(in, a, &nics[i].IP) || !al.takeAgain(in, a.six, &nics[i].IPv6) {
			return false
		}
		nics[i].Extra = strings.Join(slices.DeleteFunc(strings.Fields(n.Extra), func(ip string) bool {
			if !a.isOthersRouter(in, ip) {
				a.take(ip, in.Address)
			}
			return a.of(ip).holders[ip] != in.Address
		}), " ")
	}
	b.NICs = nics
	return true
}

// takeAgain takes a former IP address, or replaces it if another instance has it. On failure it adds an error and
// returns false.
func (al *Allocator) takeAgain(in *spec.Instance, a *subnet, ip *string) bool {
	if a.pool == nil || *ip == "" || a.holders[*ip] == in.Address {
		return true
	}
	var free bool
	var err error
	if !a.isOthersRouter(in, *ip) {
		free, err = a.pool.Take(*ip)
	}
	if err != nil || !free {
		if *ip, err = a.pool.Next(); err != nil {
			al.reportUnassigned(in, a, err)
			return false
		}
	}
	a.holders[*ip] = in.Address
	return true
}

// deriveMAC returns an unused MAC address for a new NIC, other than those in own. The first candidate can be taken: a
// renamed instance keeps the MAC that was derived from its former address.
func (al *Allocator) deriveMAC(a spec.Address, nic string, own []string) string {
	mac := state.MAC(al.given.ClusterID(), a, nic)
	for n := 2; al.holderOfMAC(mac) != "" && al.holderOfMAC(mac) != a || slices.Contains(own, mac); n++ {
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

// assignIP returns an IP address in a subnet, and the termination that must release it first, if any. fixed is the
// address that an attribute of the block, field, asks for.
func (al *Allocator) assignIP(in *spec.Instance, a *subnet, field, fixed string) (string, *draft.Job, error) {
	switch {
	case a.err != nil:
		return "", nil, a.err
	case fixed != "":
		if purpose := a.reservedFor(in, fixed); purpose != "" {
			return "", nil, fmt.Errorf("%w: %s %s is %s", errReserved, field, fixed, purpose)
		}
		// A network that assigns nothing takes any fixed_ip. Other addresses would pass the filter unchecked.
		if a.pool == nil && (field != "fixed_ip" || a.six.pool != nil) {
			return "", nil, fmt.Errorf("%w: %s %s is in no subnet of its kind", errReserved, field, fixed)
		}
		holder := a.holders[fixed]
		if a.pool == nil || holder == in.Address {
			return fixed, nil, nil
		}
		if leaving := al.draft.Terminations[holder]; leaving != nil {
			a.holders[fixed] = in.Address
			return fixed, leaving, nil
		}
		if holder == "" {
			return "", nil, fmt.Errorf("%w: %s %s is the gateway's, or not in %s",
				errTaken, field, fixed, a.network.CIDR)
		}
		return "", nil, fmt.Errorf("%w: %s %s belongs to %s", errTaken, field, fixed, al.given.Describe(holder))
	case a.pool == nil:
		return "", nil, nil
	}
	ip, err := a.pool.Next()
	if err == nil {
		a.holders[ip] = in.Address
	}
	return ip, nil, err
}

func (al *Allocator) reportUnassigned(in *spec.Instance, a *subnet, err error) {
	m := plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s gets no address on %s: %v", in.Address, a.network.Name, err)}
	if errors.Is(err, state.ErrNoAddress) {
		pool := "allocation_pool"
		if a.six == nil {
			pool = "ipv6_allocation_pool"
		}
		m.Code = plan.CodeNoAddress
		m.Detail = []string{
			fmt.Sprintf("%d addresses of %s are in use. Make its %s larger, or remove instances.",
				len(a.holders), a.network.Address, pool),
		}
	}
	al.draft.Fail(m)
}
