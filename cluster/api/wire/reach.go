package wire

import (
	"net/netip"
	"slices"
	"strings"
)

// AddressesOn returns the addresses at which a guest may be reached on some of its NICs, the likeliest first. Those are
// the assigned ones that it was told, and then those that it was seen to have. An assigned one comes last if the
// guest's agent reports others in its place.
func (in *Instance) AddressesOn(nics []NIC) (all []GuestAddress) {
	var assigned, seen, doubted []GuestAddress
	for _, n := range nics {
		var has []string
		var agentHas4, agentHas6 bool
		for _, a := range in.GuestAddresses { // Guests may report anything.
			ip, err := netip.ParseAddr(a.IP)
			if err == nil && ip.IsGlobalUnicast() && ip.Zone() == "" && strings.EqualFold(a.MAC, n.MAC) {
				has, seen = append(has, ip.String()), append(seen, GuestAddress{IP: ip.String(), MAC: n.MAC, From: a.From})
				agentHas4 = agentHas4 || a.From == "agent" && ip.Is4()
				agentHas6 = agentHas6 || a.From == "agent" && ip.Is6()
			}
		}
		for ip := range strings.FieldsSeq(n.IP + " " + n.IPv6 + " " + n.ExtraIPs) {
			switch a := (GuestAddress{IP: ip, MAC: n.MAC}); {
			case slices.Contains(has, ip):
				assigned = append(assigned, a)
			case n.Untold && (ip == n.IP || ip == n.IPv6):
			case agentHas4 || agentHas6 && strings.Contains(ip, ":"):
				doubted = append(doubted, a)
			default:
				assigned = append(assigned, a)
			}
		}
	}
	for _, a := range slices.Concat(assigned, seen, doubted) {
		if !slices.ContainsFunc(all, func(other GuestAddress) bool { return other.IP == a.IP }) {
			all = append(all, a)
		}
	}
	return all
}
