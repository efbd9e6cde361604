package wire_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestAddressesOn(t *testing.T) {
	for _, c := range []struct {
		untold           bool
		from, seen, want string
	}{
		{false, "", "", "10.0.0.5"},
		{true, "", "", ""},
		{true, "agent", "10.0.0.9", "10.0.0.9"},
		{true, "agent", "10.0.0.2 10.0.0.5", "10.0.0.5 10.0.0.2"},
		{false, "agent", "10.0.0.9", "10.0.0.9 10.0.0.5"},
		{false, "agent", "fe80::1 2001:db8::1", "10.0.0.5 2001:db8::1"},
		{false, "lease", "10.0.0.9", "10.0.0.5 10.0.0.9"},
	} {
		in := wire.Instance{NICs: []wire.NIC{{MAC: "m", IP: "10.0.0.5", Untold: c.untold}}}
		for ip := range strings.FieldsSeq(c.seen) {
			in.GuestAddresses = append(in.GuestAddresses, wire.GuestAddress{IP: ip, MAC: "M", From: c.from})
		}
		var got []string
		for _, a := range in.AddressesOn(in.NICs) {
			got = append(got, a.IP)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
