package spec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// FixedIPs returns all IP addresses that the block names.
func (n NIC) FixedIPs() []string {
	var all []string
	for _, ip := range [...]string{n.FixedIP, n.FixedIPv6} {
		if ip != "" {
			all = append(all, ip)
		}
	}
	return append(all, n.ExtraIPs...)
}

// FilterConflict explains why a network can't filter the traffic of a NIC as its instance asks, or returns "".
func (in *Instance) FilterConflict(n NIC, network *Network) string {
	var asked string
	switch {
	case network.Unfiltered() == "" || n.PortSecurity == PortSecurityOff:
		return ""
	case len(in.SecurityGroups) > 0:
		asked = "security_groups"
	case n.PortSecurity == PortSecurityOn:
		asked = "port_security"
	case len(n.AllowedAddresses) > 0:
		asked = "allowed_addresses"
	default:
		return ""
	}
	return string(network.Address) + " is on " + network.Unfiltered() + ", where libvirt filters no traffic, so " +
		asked + " of " + string(in.Address) + " would have no effect there"
}

// PairNICs finds out which of the NICs that a guest has each of its nic blocks stands for. have describes those NICs
// with all their addresses. from has an index into have for each block, or -1 if the block is new.
//
// The position of a block says little, because it changes when another is removed. So a MAC address counts most, then a
// label, a slot, an IP address, likeness and the network. doubt is the index of a block that might just as well stand
// for a NIC that is left over, or -1.
func PairNICs(blocks, have []NIC) (from []int, doubt int) {
	p := nicPairing{blocks: blocks, have: have, from: slices.Repeat([]int{-1}, len(blocks))}
	p.pair(func(i, j int) bool { return blocks[i].MAC != "" && strings.EqualFold(blocks[i].MAC, have[j].MAC) })
	p.pair(func(i, j int) bool { return p.isLabelled(i) && blocks[i].Name == have[j].Name })
	p.pair(func(i, j int) bool {
		return p.sameNetwork(i, j) && blocks[i].Slot != 0 && blocks[i].Slot == have[j].Slot
	})
	p.pair(func(i, j int) bool {
		return p.sameNetwork(i, j) && (sameIP(blocks[i].FixedIP, have[j].FixedIP) ||
			sameIP(blocks[i].FixedIPv6, have[j].FixedIPv6))
	})
	certain, shrinks := slices.Clone(p.from), len(blocks) < len(have)
	if shrinks {
		for least := alikeInAll; least > alikeInNetwork; least-- {
			p.pair(func(i, j int) bool { return p.likeness(i, j) >= least })
		}
	} else {
		if len(blocks) > len(have) { // Among as many blocks as NICs, another model or filter is an edit in place.
			for _, least := range [...]int{alikeInAll, alikeInCard} {
				p.pairNearest(func(i, j int) bool { return p.isWiredAlike(i, j) && p.likeness(i, j) >= least })
			}
		}
		p.pairNearest(p.isWiredAlike)
		p.pair(func(i, j int) bool { return i == j && p.sameNetwork(i, j) })
	}
	p.pair(p.sameNetwork)
	p.pair(func(i, j int) bool { return cmp.Or(blocks[i].Name, "nic"+strconv.Itoa(i)) == have[j].Name })
	p.pair(func(i, j int) bool { return !p.isLabelled(i) && isNumberedNIC(have[j].Name) })
	for i := range blocks {
		if shrinks && certain[i] < 0 && p.hasRival(i) {
			return p.from, i
		}
	}
	return p.from, -1
}

// nicPairing is one run of PairNICs. In its methods, i is an index of blocks and j one of have.
type nicPairing struct {
	blocks, have []NIC
	from         []int
}

// pair gives each block that has no NIC yet the first free one that matches.
func (p nicPairing) pair(matches func(i, j int) bool) {
	for i := range p.blocks {
		for j := 0; j < len(p.have) && p.from[i] < 0; j++ {
			if !slices.Contains(p.from, j) && matches(i, j) {
				p.from[i] = j
			}
		}
	}
}

// pairNearest is pair that prefers the NIC at the block's own position.
func (p nicPairing) pairNearest(matches func(i, j int) bool) {
	p.pair(func(i, j int) bool { return i == j && matches(i, j) })
	p.pair(matches)
}

func (p nicPairing) isLabelled(i int) bool {
	return p.blocks[i].Name != "" && p.blocks[i].Name != "nic"+strconv.Itoa(i)
}

func (p nicPairing) sameNetwork(i, j int) bool { return p.blocks[i].Network == p.have[j].Network }

// isWiredAlike reports whether the NIC would keep its connection and addresses under the block.
func (p nicPairing) isWiredAlike(i, j int) bool {
	b, n := p.blocks[i], p.have[j]
	return b.Network == n.Network && b.VLAN == n.VLAN && slices.EqualFunc(b.ExtraIPs, n.ExtraIPs, sameIP) &&
		(b.FixedIP == "" || sameIP(b.FixedIP, n.FixedIP)) && (b.FixedIPv6 == "" || sameIP(b.FixedIPv6, n.FixedIPv6))
}

// The degrees of likeness. Each includes those before it. The filter comes last, because a NIC may have another than
// its block says: it has none on Open vSwitch, and its instance may ignore changes.
const (
	unlike = iota
	alikeInNetwork
	alikeInVLAN
	alikeInAddresses
	alikeInCard
	alikeInAll
)

// likeness says how much the NIC resembles one that is made from the block.
func (p nicPairing) likeness(i, j int) int {
	switch b, n := p.blocks[i], p.have[j]; {
	case b.Network != n.Network:
		return unlike
	case b.VLAN != n.VLAN:
		return alikeInNetwork
	case !slices.EqualFunc(b.ExtraIPs, n.ExtraIPs, sameIP):
		return alikeInVLAN
	case b.Model != n.Model || p.isLabelled(i) == isNumberedNIC(n.Name):
		return alikeInAddresses
	case (b.PortSecurity == PortSecurityOff) != (n.PortSecurity == PortSecurityOff) ||
		!slices.Equal(b.AllowedAddresses, n.AllowedAddresses) || !slices.Equal(b.Allow, n.Allow):
		return alikeInCard
	}
	return alikeInAll
}

// hasRival reports whether a NIC that no block has suits the block as well as its own.
func (p nicPairing) hasRival(i int) bool {
	for j := range p.have {
		if !slices.Contains(p.from, j) && p.sameNetwork(i, j) && p.likeness(i, j) >= p.likeness(i, p.from[i]) {
			return true
		}
	}
	return false
}

func sameIP(a, b string) bool { return a != "" && CanonicalIP(a) == CanonicalIP(b) }

// isNumberedNIC reports whether name is one that a block without a label gets.
func isNumberedNIC(name string) bool {
	number, ok := strings.CutPrefix(name, "nic")
	_, err := strconv.Atoi(number)
	return ok && err == nil
}

// IsDisconnected reports whether one of the instance's NICs has no link.
func (in *Instance) IsDisconnected() bool {
	return slices.ContainsFunc(in.NICs, func(n NIC) bool { return n.Disconnected })
}
