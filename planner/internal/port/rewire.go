package port

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Rewire returns an existing instance with the NICs and the security of its block. from is the result of Pair. A NIC
// keeps its name, and every address that the block doesn't contradict. On failure it adds an error and returns nil.
func (al *Allocator) Rewire(in *spec.Instance, have *state.Instance, from []int) *state.Instance {
	if al.draft.RefuseWithheld(in.Address) {
		return nil
	}
	var names, macs []string // taken, so unavailable to a new NIC
	for _, n := range have.NICs {
		macs = append(macs, n.MAC)
	}
	for i, at := range from {
		if macs = append(macs, strings.ToLower(in.NICs[i].MAC)); at >= 0 {
			names = append(names, have.NICs[at].Name)
		}
	}
	b := *have
	b.NICs = make([]state.NIC, len(in.NICs))
	for i, n := range in.NICs {
		var was state.NIC
		if from[i] >= 0 {
			was = have.NICs[from[i]]
		} else {
			was.Name = unusedName(Name(n, i), names)
			was.MAC, names = al.deriveMAC(in.Address, was.Name, macs), append(names, was.Name)
		}
		nic, auto := al.keep(in, n, was)
		if have.Found != nil {
			nic.Model, auto = cmp.Or(n.Model, was.Model), automaticForAdopted(in, n, was)
		}
		if holder := al.holderOfMAC(nic.MAC); nic.MAC != was.MAC && holder != "" && holder != in.Address &&
			!al.isHandedOn(holder, in.Address, nic.MAC) {
			al.reportTakenMAC(in, nic.MAC, holder)
			return nil
		}
		// OrderHandovers makes the job wait for the holders of its addresses.
		if _, ok := al.assignIPs(in, n, &nic, auto); !ok {
			return nil
		}
		b.NICs[i] = nic
	}
	al.secureArrivals(in, have, &b, from)
	ReapplySecurity(al.given, in, &b)
	return &b
}

// automaticForAdopted says which addresses a NIC of an adopted guest is assigned. Usually none, because no config drive
// would tell the guest. But a tenant must not get a NIC on another's network whose filter has no address to hold it to.
func automaticForAdopted(in *spec.Instance, n spec.NIC, was state.NIC) automatic {
	if !isGuestOn(in, n.Network) {
		return automatic{}
	}
	arrives := n.Network != was.Network
	return automatic{ip: arrives || was.IP != "", ipv6: arrives || was.IPv6 != ""}
}

// secureArrivals gives the NICs of b that are new on their network the port security of their blocks, whatever the
// instance ignores: what a NIC was allowed on one network says nothing about another.
func (al *Allocator) secureArrivals(in *spec.Instance, have, b *state.Instance, from []int) {
	arrives := func(i int) bool { return from[i] < 0 || have.NICs[from[i]].Network != in.NICs[i].Network }
	for i, n := range in.NICs {
		if b.Security == nil && arrives(i) && isGuestOn(in, n.Network) {
			b.Security = &state.Security{}
		}
	}
	for i, n := range in.NICs {
		if b.Security != nil && (arrives(i) || have.Security == nil) {
			b.NICs[i].Open = true // It has had no filter there.
			b.NICs[i] = withPortSecurity(al.given, in, b.NICs[i], n)
		}
	}
}

// LimitsSources reports whether a NIC's filter passes only listed source addresses of IPv6, or else of IPv4. It doesn't
// for a family in which the guest's addresses are unknown.
func LimitsSources(in *state.Instance, n state.NIC, ipv6 bool) bool {
	return in.Guards(n) && (n.IP != "" || ipv6 && n.IPv6 != "") &&
		slices.ContainsFunc(sources(n), func(ip string) bool { return strings.Contains(ip, ":") == ipv6 })
}

// Bars reports whether a NIC's filter keeps its guest from sending from ip.
func Bars(in *state.Instance, n state.NIC, ip string) bool {
	return LimitsSources(in, n, strings.Contains(ip, ":")) && !covers(sources(n), ip)
}

func sources(n state.NIC) []string { return slices.AppendSeq(strings.Fields(n.Allowed), n.IPs) }

// keep updates the recorded NIC was to match block n, keeping the addresses that are still valid, and reports which
// addresses must be allocated.
func (al *Allocator) keep(in *spec.Instance, n spec.NIC, was state.NIC) (state.NIC, automatic) {
	nic := was
	nic.Network, nic.Model, nic.VLAN, nic.Slot, nic.Disconnected = n.Network, n.Model, n.VLAN, n.Slot, n.Disconnected
	if !allows(n.MAC, was.MAC) {
		nic.MAC = strings.ToLower(n.MAC)
	}
	if n.Network != was.Network {
		nic.IP, nic.IPv6, nic.Extra, nic.Open, nic.Allowed = "", "", "", false, ""
		return nic, automatic{ip: true, ipv6: true}
	}
	if !keepsIP(in, n, n.FixedIP, was.IP) {
		nic.IP = ""
	}
	if !keepsIP(in, n, n.FixedIPv6, was.IPv6) || !isIPv6Current(al.given.Index.Networks[n.Network], was.IPv6, false) {
		nic.IPv6 = ""
	}
	if network := al.given.Index.Networks[n.Network]; network != nil && n.VLAN != was.VLAN {
		al.subnetOf(network) // In its new VLAN, another guest may have one of its addresses.
		isTaken := func(ip string) bool {
			u := Use{in.Address, network, n.VLAN, canonical(ip)}
			defer al.rules.note(u)
			return al.rules.Check(u) != nil
		}
		for _, ips := range [...]*string{&nic.IP, &nic.IPv6, &nic.Extra} {
			*ips = strings.Join(slices.DeleteFunc(strings.Fields(*ips), isTaken), " ")
		}
	}
	// A guest that was made before its network had a cidr goes on with DHCP.
	return nic, automatic{ip: was.IP != "", ipv6: true}
}

// keepsIP reports whether a NIC keeps an address, for which its block has written one or nothing. An address that was
// assigned to it gives way if the instance names it elsewhere.
func keepsIP(in *spec.Instance, n spec.NIC, written, has string) bool {
	if written != "" {
		return allows(written, has)
	}
	return !slices.ContainsFunc(in.NICs, func(other spec.NIC) bool {
		return other.Network == n.Network &&
			slices.ContainsFunc(other.FixedIPs(), func(ip string) bool { return allows(ip, has) })
	})
}

// unusedName returns name, or the first numbered one that is free. NICs keep their names when their blocks shift.
func unusedName(name string, taken []string) string {
	for i := 0; slices.Contains(taken, name); i++ {
		name = Name(spec.NIC{}, i)
	}
	return name
}
