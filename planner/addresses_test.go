package planner

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// An instance keeps an address that has since become reserved, and no other instance gets it.
func TestAddressThatBecameReservedIsKept(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	s.Instances[0].NICs[0].FixedIP = "10.0.0.255"
	w := newTestFleet(t, s)
	w.converge(s)
	narrow := edit(s, func(s *spec.Spec) {
		s.Networks = []spec.Network{
			{Address: "network.n", Name: "n", Bridge: "br0", CIDR: "10.0.0.0/24", Gateway: "10.0.0.1",
				PoolFirst: "10.0.0.254", PoolLast: "10.0.0.255"},
		}
		s.Instances = append(s.Instances, inst("b", "small"))
	})
	p := w.converge(narrow)
	if len(p.Errors) > 0 || len(p.Operations) == 0 {
		t.Fatalf("%+v", p)
	}
	for address, want := range map[spec.Address]string{"instance.a": "10.0.0.255", "instance.b": "10.0.0.254"} {
		if in, _ := w.st.Instances.Get(string(address)); in.NICs[0].IP != want {
			t.Errorf("%s has %s, want %s", address, in.NICs[0].IP, want)
		}
	}
	p = w.plan(edit(narrow, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("c", "small")) }), Options{})
	if len(p.Errors) != 1 || p.Errors[0].Code != CodeNoAddress {
		t.Errorf("the broadcast address was given to a third: %+v", p)
	}
}
