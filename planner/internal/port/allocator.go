package port

import (
	"errors"
	"fmt"
	"net/netip"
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
	rules   *Rules                   // built with subnets
	macs    map[string]spec.Address  // instances by MAC address; built on first use
	vlans   map[int][]string         // the tenants that hold each VLAN; built on first use

	passages map[passage]bool // see isHandedOn; built on first use
}

// NewAllocator returns an allocator that avoids the addresses used by the record, the spec and the draft's jobs.
func NewAllocator(given *input.Given, out *draft.Draft) *Allocator {
	return &Allocator{given: given, draft: out, subnets: map[spec.Address]*subnet{}}
}

// Assign gives each NIC of a new instance its MAC and IP address. It also returns the terminations that must first
// release one of these addresses. On failure it adds an error and returns false. revival is nil unless the
// instance comes back from a lost fleet, with the addresses that it had.
func (al *Allocator) Assign(in *spec.Instance, revival *input.Revival) (nics []state.NIC, after []*draft.Job, ok bool) {
	if RefuseUnfiltered(al.given, al.draft, in, nil) || al.draft.RefuseWithheld(in.Address) {
		return nil, nil, false
	}
	former, macs := al.formerNICs(in, revival), al.restoredMACs(in)
	for i, n := range in.NICs {
		nic := state.NIC{Name: Name(n, i), Network: n.Network, MAC: n.MAC, Model: n.Model, VLAN: n.VLAN, Slot: n.Slot}
		nic.Disconnected = n.Disconnected
		if !al.takeFormerIPs(in, n, &nic, former[i], revival != nil) {
			return nil, nil, false
		}
		if nic.MAC == "" && revival != nil {
			nic.MAC = former[i].MAC
		}
		if nic.MAC == "" && macs != nil {
			nic.MAC = macs[i]
		}
		if nic.MAC == "" {
			nic.MAC = al.deriveMAC(in.Address, nic.Name, nil)
		} else if holder := al.holderOfMAC(nic.MAC); holder != "" && al.keepsMAC(holder, in.Address, nic) {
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

// keepsMAC reports whether a new guest can't have the MAC of a NIC, because another one goes on using it. Within a
// stack, that only matters on the same network.
func (al *Allocator) keepsMAC(holder, taker spec.Address, nic state.NIC) bool {
	if holder.Tenant() != taker.Tenant() {
		return true
	}
	have, ok := al.given.State.Instances.Get(string(holder))
	return ok && holder != taker && al.draft.Terminations[holder] == nil &&
		slices.ContainsFunc(have.NICs, func(n state.NIC) bool { return n.MAC == nic.MAC && n.Network == nic.Network }) &&
		!al.isHandedOn(holder, taker, strings.ToLower(nic.MAC))
}

// automatic says in which subnets a NIC gets an address although its block names none.
type automatic struct{ ip, ipv6 bool }

// assignIPs gives nic its network's VLAN, and the IP addresses that it lacks. It returns the terminations that must
// first release one of them. On failure it adds an error and returns false.
func (al *Allocator) assignIPs(
	in *spec.Instance, n spec.NIC, nic *state.NIC, auto automatic,
) (after []*draft.Job, ok bool) {
	network := al.given.Index.Networks[n.Network]
	if network == nil {
		return nil, true
	}
	if nic.SegmentationID != network.SegmentationID && al.refuseContestedVLAN(in, network) {
		return nil, false
	}
	nic.SegmentationID = network.SegmentationID
	a := al.subnetOf(network)
	assign := func(a *subnet, field, fixed string, at *string) bool {
		use := Use{in.Address, network, n.VLAN, spec.CanonicalIP(fixed)}
		ip, wait, err := al.assignIP(a, field, use)
		if err != nil {
			al.reportUnassigned(in, a, err)
			return false
		}
		*at = ip
		if wait != nil && !slices.Contains(after, wait) {
			after = append(after, wait)
		}
		if fixed != "" {
			al.warnUsed(in, use)
		}
		return true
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

// refuseContestedVLAN keeps a new NIC out of a VLAN that another stack is in, or may be in. The record gives each VLAN
// to one stack, but one that was restored or rebuilt learns only from the hosts who else has got it.
func (al *Allocator) refuseContestedVLAN(in *spec.Instance, n *spec.Network) bool {
	if n.SegmentationID == 0 {
		return false
	}
	if al.vlans == nil {
		al.vlans = map[int][]string{}
		for id, user := range al.given.State.VLANs {
			if !slices.Contains(al.vlans[id], user.Tenant()) {
				al.vlans[id] = append(al.vlans[id], user.Tenant())
			}
		}
	}
	m := plan.Message{Address: in.Address, Source: in.Source}
	var why string
	switch {
	case slices.ContainsFunc(al.vlans[n.SegmentationID], func(t string) bool { return t != n.Address.Tenant() }):
		m.Code, why = plan.CodeAddressTaken, "another stack is in its VLAN too"
		m.Detail = []string{"Use a new network in another VLAN, and delete this one."}
	case n.Address.Tenant() != "" && len(al.given.State.Unread()) > 0:
		m.Code, why = plan.CodeUnread, "its VLAN may be in use on a host that no takeover has read yet"
	default:
		return false
	}
	m.Summary = fmt.Sprintf("%s can't join %s: %s", in.Address, n.Address, why)
	al.draft.Fail(m)
	return true
}

func (al *Allocator) reportTakenMAC(in *spec.Instance, mac string, holder spec.Address) {
	al.draft.Fail(plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s can't have MAC %s: it belongs to %s", in.Address, mac, al.given.Describe(holder))})
}

// RefuseFormerNetworks refuses to undelete an instance that can't join a network in which it was.
func (al *Allocator) RefuseFormerNetworks(in *spec.Instance, was *state.Instance) bool {
	for _, n := range al.keptNICs(was) {
		network := al.given.Index.Networks[n.Network]
		if network == nil {
			al.draft.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s had an interface in %s, which isn't in the spec any more",
					in.Address, n.Network)})
			return true
		}
		if al.refuseContestedVLAN(in, network) {
			return true
		}
	}
	return false
}

// keptNICs returns the interfaces with which an instance comes back from the trash.
func (al *Allocator) keptNICs(was *state.Instance) []state.NIC {
	return slices.DeleteFunc(slices.Clone(was.NICs), func(n state.NIC) bool {
		return n.SegmentationID != 0 && al.given.Index.Networks[n.Network] == nil // The VLAN may be another's by now.
	})
}

// Reassign gives the undeleted instance b its former IP addresses, or new ones where those are taken. On failure it
// adds an error and returns false.
func (al *Allocator) Reassign(in *spec.Instance, b *state.Instance) bool {
	if al.RefuseFormerNetworks(in, b) {
		return false
	}
	b.NICs = al.keptNICs(b)
	nics := make([]state.NIC, len(b.NICs))
	for i, n := range b.NICs {
		nics[i] = n
		network := al.given.Index.Networks[n.Network]
		nics[i].SegmentationID = network.SegmentationID
		a := al.subnetOf(network)
		use := func(ip string) Use { return Use{in.Address, network, n.VLAN, canonical(ip)} }
		for _, former := range []struct {
			subnet *subnet
			ip     *string
		}{{a, &nics[i].IP}, {a.six, &nics[i].IPv6}} {
			if former.subnet.pool == nil || *former.ip == "" || al.takeAgain(a, use(*former.ip)) {
				continue
			}
			var err error
			*former.ip, err = al.takeNext(former.subnet, use(""))
			if err != nil {
				al.reportUnassigned(in, former.subnet, err)
				return false
			}
		}
		nics[i].Extra = strings.Join(slices.DeleteFunc(strings.Fields(n.Extra), func(ip string) bool {
			return !al.takeAgain(a, use(ip))
		}), " ")
	}
	b.NICs = nics
	return true
}

// takeAgain takes a former IP address, and reports whether that was possible.
func (al *Allocator) takeAgain(a *subnet, u Use) bool {
	if al.rules.Check(u) != nil {
		return false
	}
	if holders := a.of(u.IP).holders; holders[u.IP] != "" && al.isHandedOn(holders[u.IP], u.Holder, u.IP) {
		holders[u.IP] = u.Holder
	}
	if a.take(u.IP, u.Holder); a.of(u.IP).holders[u.IP] != u.Holder {
		return false
	}
	al.rules.note(u)
	return true
}

// takeNext takes the lowest spare address of a subnet for u, which has none yet.
func (al *Allocator) takeNext(a *subnet, u Use) (_ string, err error) {
	for u.IP == "" || !al.rules.IsSpare(u) {
		u.IP, err = a.pool.Next()
		if err != nil {
			return "", err
		}
		if virtual, ok := al.rules.Virtual(u); ok { // One of IPv6 is too large to go through.
			a.pool.Skip(virtual)
			a.skipped = virtual.String()
		}
	}
	a.holders[u.IP] = u.Holder
	al.rules.note(u)
	al.warnStrangers(a, u)
	return u.IP, nil
}

// assignSpare is takeNext for any subnet. It returns "" if that assigns no addresses.
func (al *Allocator) assignSpare(a *subnet, u Use) (string, error) {
	if a.pool == nil {
		return "", a.err
	}
	return al.takeNext(a, u)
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
		whole := al.given.State.Unabridged()
		al.macs = make(map[string]spec.Address, whole.Instances.Len())
		note := func(in *state.Instance) {
			for _, n := range in.NICs {
				al.macs[n.MAC] = in.Address
			}
		}
		for _, in := range whole.Instances.All() {
			note(in)
		}
		for _, s := range whole.Shelved.All() {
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

// assignIP returns an IP address in a subnet, and the termination that must release it first, if any. u.IP is the
// address that an attribute of the block, field, asks for, or "".
func (al *Allocator) assignIP(a *subnet, field string, u Use) (string, *draft.Job, error) {
	switch {
	case a.err != nil:
		return "", nil, a.err
	case u.IP != "":
		leaving, err := al.takeFixed(a, field, u)
		return u.IP, leaving, err
	}
	ip, err := al.assignSpare(a, u)
	return ip, nil, err
}

// takeFixed is assignIP for an address that the block names.
func (al *Allocator) takeFixed(a *subnet, field string, u Use) (leaving *draft.Job, err error) {
	addr, _ := netip.ParseAddr(u.IP) // An invalid one is in no subnet.
	if purpose := a.network.ReservedFrom(u.Holder.Tenant(), addr); purpose != "" && !a.isHeld(u) {
		return nil, fmt.Errorf("%w: %s %s is %s", errReserved, field, u.IP, purpose)
	}
	// A network that assigns nothing takes any fixed_ip. Other addresses would pass the filter unchecked.
	if a.pool == nil && (field != "fixed_ip" || a.six.pool != nil) {
		return nil, fmt.Errorf("%w: %s %s is in no subnet of its kind", errReserved, field, u.IP)
	}
	isLeft := func(holder spec.Address) bool {
		leaving = al.draft.Terminations[holder]
		return leaving != nil || al.isHandedOn(holder, u.Holder, u.IP)
	}
	if o := al.rules.Check(u); o != nil && !a.isHeld(u) {
		if !isLeft(o.holder) {
			return nil, fmt.Errorf("%s %s is %w%s", field, u.IP, o, o.byWhom(al.given))
		}
		al.rules.inherit(u)
	}
	switch holder := a.holders[u.IP]; {
	case a.pool == nil || holder == u.Holder:
	case isLeft(holder):
		a.holders[u.IP] = u.Holder
		al.rules.inherit(u)
	case holder == "":
		return nil, fmt.Errorf("%w: %s %s is the gateway's, or not in %s", errTaken, field, u.IP, a.network.CIDR)
	default:
		return nil, fmt.Errorf("%w: %s %s %w", errTaken, field, u.IP, al.belongsTo(holder))
	}
	return leaving, nil
}

// belongsTo returns the obstacle to an address that its holder keeps.
func (al *Allocator) belongsTo(holder spec.Address) *Obstacle {
	o := &Obstacle{Is: "belongs to " + al.given.Describe(holder), Advice: "Write another address."}
	if al.given.Owns(holder) && holder.Kind() == "instance" {
		o.Advice = fmt.Sprintf("Write another address, or give %s another one in the same apply.", holder)
	}
	return o
}

func (al *Allocator) reportUnassigned(in *spec.Instance, a *subnet, err error) {
	m := plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s gets no address on %s: %v", in.Address, a.network.Name, err)}
	if o, ok := errors.AsType[*Obstacle](err); ok {
		m.Detail = []string{o.Advice}
	}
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
		if first, _, _ := a.network.Assignable(); isLikelyRouter(Use{Network: a.network, IP: first.String()}) {
			m.Detail = append(m.Detail, "Without that or a gateway, the addresses where routers usually are stay free.")
		}
		if a.skipped != "" && al.given.Owns(a.network.Address) {
			m.Detail = append(m.Detail, "What allowed_addresses names isn't assigned, such as "+a.skipped+".")
		}
	}
	al.draft.Fail(m)
}
