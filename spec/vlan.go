package spec

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The bounds of Network.SegmentationID. A Linux bridge puts its untagged ports into VLAN 1.
const (
	MinSegmentationID = 2
	MaxSegmentationID = 4094
)

// VLANRange is an entry of Neutron's network_vlan_ranges. It includes both ends.
type VLANRange struct {
	PhysicalNetwork string `json:"physical_network"`
	First           int    `json:"first"`
	Last            int    `json:"last"`
}

// String returns the range as it is written: "trunk:100:199".
func (r VLANRange) String() string {
	return fmt.Sprintf("%s:%d:%d", r.PhysicalNetwork, r.First, r.Last)
}

// Contains reports whether a VLAN is in the range.
func (r VLANRange) Contains(id int) bool { return r.First <= id && id <= r.Last }

// ParseVLANRange is the inverse of [VLANRange.String].
func ParseVLANRange(s string) (VLANRange, error) {
	name, ends, _ := strings.Cut(s, ":")
	from, to, _ := strings.Cut(ends, ":")
	first, errFirst := strconv.Atoi(from)
	last, errLast := strconv.Atoi(to)
	switch {
	case name == "" || errFirst != nil || errLast != nil:
		return VLANRange{}, fmt.Errorf(`%q isn't a physical network with two VLANs, such as "trunk:100:199"`, s)
	case first < MinSegmentationID || last < first || last > MaxSegmentationID:
		return VLANRange{}, fmt.Errorf("%q must have VLANs from %d to %d, the lower one first",
			s, MinSegmentationID, MaxSegmentationID)
	}
	return VLANRange{name, first, last}, nil
}

// GrantsVLAN reports whether the tenant may have a network with that segmentation_id.
func (q *Quota) GrantsVLAN(physicalNetwork string, id int) bool {
	return slices.ContainsFunc(q.VLANRanges, func(r VLANRange) bool {
		return r.PhysicalNetwork == physicalNetwork && r.Contains(id)
	})
}

// VLANs yields the tag of each network and NIC that has one, with the address of its block.
func (s *Spec) VLANs(yield func(int, Address) bool) {
	for i := range s.Networks {
		if n := &s.Networks[i]; n.SegmentationID != 0 && !yield(n.SegmentationID, n.Address) {
			return
		}
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		for j := range in.NICs {
			if id := in.NICs[j].VLAN; id != 0 && !yield(id, in.Address) {
				return
			}
		}
	}
}
