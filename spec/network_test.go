package spec

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAssignable(t *testing.T) {
	for _, tc := range []struct{ cidr, from, to, first, last string }{
		{"10.1.0.0/24", "", "", "10.1.0.1", "10.1.0.254"},
		{"10.1.0.0/24", "10.1.0.0", "10.1.0.3", "10.1.0.1", "10.1.0.3"},
		{"10.1.0.0/24", "10.1.0.253", "10.1.0.255", "10.1.0.253", "10.1.0.254"},
		// In the middle of a subnet, .255 and .0 are ordinary addresses.
		{"10.1.0.0/16", "10.1.0.255", "10.1.1.0", "10.1.0.255", "10.1.1.0"},
		{"10.1.0.0/31", "", "", "10.1.0.0", "10.1.0.1"},
		{"10.1.0.7/32", "10.1.0.7", "10.1.0.7", "10.1.0.7", "10.1.0.7"},
		{"fd00::/64", "fd00::", "fd00::9", "fd00::1", "fd00::9"},
		{"fd00::/127", "", "", "fd00::", "fd00::1"},
		{"fd00::/126", "", "", "fd00::1", "fd00::3"},
	} {
		n := Network{CIDR: tc.cidr, PoolFirst: tc.from, PoolLast: tc.to}
		first, last, err := n.Assignable()
		if err != nil || first.String() != tc.first || last.String() != tc.last {
			t.Errorf("%s with the pool [%s, %s]: %s to %s, %v; want %s to %s",
				tc.cidr, tc.from, tc.to, first, last, err, tc.first, tc.last)
		}
	}
	n := Network{CIDR: "10.1.0.0/24", PoolFirst: "10.1.0.255", PoolLast: "10.1.0.255"}
	if first, last, err := n.Assignable(); err != nil || !last.Less(first) {
		t.Errorf("a pool of the broadcast address alone has %s to %s, %v", first, last, err)
	}
}

func TestReserved(t *testing.T) {
	for _, tc := range []struct{ cidr, address, want string }{
		{"10.1.0.0/24", "10.1.0.0", "itself"},
		{"10.1.0.0/24", "10.1.0.255", "broadcast"},
		{"10.1.0.0/24", "10.1.0.1", "gateway"},
		{"10.1.0.0/24", "10.1.0.2", ""},
		{"10.1.0.0/24", "10.2.0.0", ""},
		{"10.1.0.0/16", "10.1.4.255", ""},
		{"10.1.0.0/31", "10.1.0.0", ""},
		{"fd00::/64", "fd00::", "routers"},
		{"fd00::/64", "fd00::ffff:ffff:ffff:ffff", ""},
		{"fd00::/127", "fd00::", ""},
		{"", "10.1.0.0", ""},
	} {
		n := Network{CIDR: tc.cidr, Gateway: "10.1.0.1"}
		got := n.Reserved(netip.MustParseAddr(tc.address))
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s in %s is %q, want %q", tc.address, tc.cidr, got, tc.want)
		}
	}
}
