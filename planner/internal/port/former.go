package port

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// undeclaredReserve is how long after its last backup the addresses of a lost fleet's guest stay reserved, if the spec
// has no block for it. It may as well have been deleted on purpose.
const undeclaredReserve = 30 * 24 * time.Hour

// reserveFormer keeps the IP addresses of the guests that are still to be restored from being assigned to others.
func (al *Allocator) reserveFormer() {
	for _, f := range al.given.Formers() {
		b := f.Backups[0]
		if !f.Expected || f.Address.Kind() != "instance" ||
			!al.given.Declares(f.Address) && al.given.Now.Sub(b.At) > undeclaredReserve {
			continue
		}
		for _, n := range b.Guest.NICs {
			for ip := range n.IPs {
				al.subnets[n.Network].take(ip, f.Address)
			}
		}
	}
}

// formerNICs returns for each nic block of a new instance the NIC that it had in a backup, or the zero NIC.
func (al *Allocator) formerNICs(in *spec.Instance, revival *input.Revival) []state.NIC {
	former := make([]state.NIC, len(in.NICs))
	b, isNamed := al.given.State.Backups.Get(al.given.Options.EmptyFor)
	switch f := al.given.FormerAt(in.Address); {
	case revival != nil:
		b = revival.Backup
	case isNamed && b.Instance == in.Address:
	case f != nil && f.Expected: // Its addresses are reserved, and a restore in place may follow.
		b = f.Backups[0]
	default:
		return former
	}
	from, _ := Pair(in, b.Guest.NICs)
	for i, at := range from {
		if at >= 0 {
			former[i] = b.Guest.NICs[at]
		}
	}
	return former
}

// restoredMACs returns a MAC address or "" for each nic block of the new instance that a backup is to fill, and nil for
// any other instance. It gets none that another guest has, or will have once it is created or restored.
func (al *Allocator) restoredMACs(in *spec.Instance) []string {
	b, isNamed := al.given.State.Backups.Get(al.given.Options.EmptyFor)
	if !isNamed || !slices.Contains(al.given.Options.Target, in.Address) {
		return nil
	}
	blocks := cmp.Or(al.given.Desired.Unselected, al.given.Spec).Instances // The proposal may have only the target.
	if slices.ContainsFunc(blocks, func(other spec.Instance) bool {
		f := al.given.FormerAt(other.Address)
		return f != nil && f.UUID == b.UUID && other.Address != in.Address
	}) {
		return nil
	}
	macs := make([]string, len(in.NICs))
	from, _ := Pair(in, b.Guest.NICs)
	for i, at := range from {
		if at < 0 {
			continue
		}
		mac := b.Guest.NICs[at].MAC
		names := func(other spec.Instance) bool {
			return slices.ContainsFunc(other.NICs, func(n spec.NIC) bool { return strings.EqualFold(n.MAC, mac) })
		}
		if al.holderOfMAC(mac) == "" && !slices.ContainsFunc(blocks, names) {
			macs[i] = mac
		}
	}
	return macs
}

// takeFormerIPs gives a NIC the IP addresses that it had, unless its block names others or they are no longer to be
// had. If the guest is revived, it reports the latter, and returns false if another guest has the address.
func (al *Allocator) takeFormerIPs(in *spec.Instance, n spec.NIC, nic *state.NIC, was state.NIC, revived bool) bool {
	network := al.given.Index.Networks[n.Network]
	for _, family := range []struct {
		field, fixed, former string
		ip                   *string
	}{{"fixed_ip", n.FixedIP, was.IP, &nic.IP}, {"fixed_ipv6", n.FixedIPv6, was.IPv6, &nic.IPv6}} {
		if network == nil || family.fixed != "" || family.former == "" {
			continue
		}
		a, u := al.subnetOf(network), Use{in.Address, network, n.VLAN, canonical(family.former)}
		addr, _ := netip.ParseAddr(u.IP) // An invalid one is in no subnet.
		isUsable := !a.of(u.IP).network.IsGateway(u.IP) &&
			a.of(u.IP).network.ReservedFrom(in.Address.Tenant(), addr) == "" &&
			(revived || al.rules.wires.findUser(u) == nil)
		holder := a.of(u.IP).holders[u.IP]
		m := plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source}
		switch {
		case isUsable && al.takeAgain(a, u):
			*family.ip = u.IP
			al.warnUsed(in, u)
		case !revived:
		case holder != "" && holder != in.Address:
			m.Summary = fmt.Sprintf("%s can't be restored: its address %s %s", in.Address, u.IP, al.belongsTo(holder))
			m.Detail = []string{"Give either of them another " + family.field + ", and run the command again."}
			al.draft.Fail(m)
			return false
		default:
			m.Summary = fmt.Sprintf("%s had the address %s, which %s doesn't offer", in.Address, u.IP, n.Network)
			al.draft.Warn(m)
		}
	}
	return true
}
