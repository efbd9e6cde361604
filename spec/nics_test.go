package spec

import (
	"slices"
	"testing"
)

func TestPairNICs(t *testing.T) {
	a0 := NIC{Name: "nic0", Network: "network.a", MAC: "52:54:00:00:00:00", FixedIP: "10.0.0.2"}
	a1 := NIC{Name: "nic1", Network: "network.a", MAC: "52:54:00:00:00:0a", FixedIP: "10.0.0.3"}
	b1, tagged, back := NIC{Name: "nic1", Network: "network.b"}, a1, a1
	tagged.VLAN, back.Name = 5, "back"
	a, b, c := NIC{Network: "network.a"}, NIC{Network: "network.b"}, NIC{Network: "network.c"}
	five, open := NIC{Network: "network.a", VLAN: 5}, NIC{Network: "network.a", PortSecurity: PortSecurityOff}
	fixed, extra := NIC{Network: "network.a", FixedIP: "10.0.0.50"}, NIC{Network: "network.a", ExtraIPs: []string{"fd::7"}}
	open1, extra1 := a1, a1
	open1.PortSecurity, extra1.ExtraIPs = PortSecurityOff, []string{"FD::7"}
	openTagged := open1
	openTagged.VLAN = 5
	for name, tc := range map[string]struct {
		blocks, have []NIC
		want         []int // nil: in doubt
	}{
		"one more":             {[]NIC{a, a}, []NIC{a0}, []int{0, -1}},
		"one more in front":    {[]NIC{b, a}, []NIC{a0}, []int{-1, 0}},
		"the first goes":       {[]NIC{b}, []NIC{a0, b1}, []int{1}},
		"the last goes":        {[]NIC{a}, []NIC{a0, b1}, []int{0}},
		"exchanged":            {[]NIC{b, a}, []NIC{a0, b1}, []int{1, 0}},
		"another network":      {[]NIC{c, b}, []NIC{a0, b1}, []int{0, 1}},
		"that of the other":    {[]NIC{b, b}, []NIC{a0, b1}, []int{0, 1}},
		"shifted and changed":  {[]NIC{c}, []NIC{b1}, []int{0}},
		"one of two alike":     {[]NIC{a}, []NIC{a0, a1}, nil},
		"told by MAC":          {[]NIC{{Network: "network.a", MAC: "52:54:00:00:00:0A"}}, []NIC{a0, a1}, []int{1}},
		"told by address":      {[]NIC{{Network: "network.a", FixedIP: "10.0.0.3"}}, []NIC{a0, a1}, []int{1}},
		"told by VLAN":         {[]NIC{{Network: "network.a", VLAN: 5}}, []NIC{a0, tagged}, []int{1}},
		"by VLAN, unfiltered":  {[]NIC{five}, []NIC{open1, openTagged}, []int{1}},
		"alike, unfiltered":    {[]NIC{five}, []NIC{openTagged, openTagged}, nil},
		"told by label":        {[]NIC{{Name: "back", Network: "network.a"}}, []NIC{a0, back}, []int{1}},
		"the labelled goes":    {[]NIC{a}, []NIC{back, a1}, []int{1}},
		"a tag in front":       {[]NIC{five, a}, []NIC{a0}, []int{-1, 0}},
		"an address in front":  {[]NIC{fixed, a}, []NIC{a0}, []int{-1, 0}},
		"an open one in front": {[]NIC{open, a}, []NIC{a0}, []int{-1, 0}},
		"tags exchanged":       {[]NIC{five, a}, []NIC{a0, tagged}, []int{1, 0}},
		"extras exchanged":     {[]NIC{extra, a}, []NIC{a0, extra1}, []int{1, 0}},
		"a tag edited":         {[]NIC{five, a}, []NIC{a0, a1}, []int{0, 1}},
		"filters edited":       {[]NIC{open, a}, []NIC{a0, open1}, []int{0, 1}},
		"label and network":    {[]NIC{{Name: "dmz", Network: "network.b"}}, []NIC{back}, []int{-1}},
	} {
		from, doubt := PairNICs(tc.blocks, tc.have)
		if (doubt >= 0) != (tc.want == nil) || doubt < 0 && !slices.Equal(from, tc.want) {
			t.Errorf("%s: %v with doubt %d, want %v", name, from, doubt, tc.want)
		}
	}
}
