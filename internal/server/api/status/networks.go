package status

import (
	"encoding/binary"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec"
)

// Networks lists the networks of the applied spec, with their use by the instances that count.
func Networks(st state.State, counts func(spec.Address) bool) []wire.Network {
	blocks := convert.SpecInForce(st).Networks
	all, positions := convert.Each(blocks, describeNetwork), make(map[spec.Address]int, len(blocks))
	for i := range blocks {
		positions[blocks[i].Address] = i
	}
	add := func(in *state.Instance) {
		for n, nic := range in.NICs {
			at, listed := positions[nic.Network]
			if !listed || !counts(in.Address) {
				continue
			}
			if !slices.ContainsFunc(in.NICs[:n], func(other state.NIC) bool { return other.Network == nic.Network }) {
				all[at].Instances++
			}
			for ip := range nic.IPs {
				if blocks[at].Contains(ip) {
					all[at].Assigned++
				}
			}
		}
	}
	for _, in := range st.Instances.All() {
		add(in)
	}
	for _, s := range st.Shelved.All() {
		add(&s.Instance)
	}
	return all
}

func describeNetwork(n *spec.Network) wire.Network {
	out := wire.Network{
		Address: string(n.Address), Name: n.Name, Kind: "bridge", Device: n.Bridge, VLAN: n.SegmentationID,
		CIDR: n.CIDR, Gateway: n.Gateway, IPv6CIDR: n.IPv6CIDR,
	}
	switch {
	case n.PhysicalNetwork != "":
		out.Kind, out.Device = "physical_network", n.PhysicalNetwork
	case n.LibvirtNetwork != "":
		out.Kind, out.Device = "libvirt_network", n.LibvirtNetwork
	case n.Macvtap != "":
		out.Kind, out.Device = "macvtap", n.Macvtap
	}
	if first, last, err := n.Assignable(); err == nil && first.Is4() && last.Is4() && !last.Less(first) {
		out.Assignable = int64(binary.BigEndian.Uint32(last.AsSlice())-binary.BigEndian.Uint32(first.AsSlice())) + 1
	}
	return out
}
