package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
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
	p = w.plan(edit(narrow, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("c", "small")) }), plan.Options{})
	if len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeNoAddress {
		t.Errorf("the broadcast address was given to a third: %+v", p)
	}
}

// wantNoAddress checks that the plan of s refuses an address with the words.
func (w *testFleet) wantNoAddress(t *testing.T, s *spec.Spec, says string) {
	t.Helper()
	if p := w.plan(s, plan.Options{}); !strings.Contains(messageText(p.Errors, plan.CodeAddressTaken), says) {
		t.Errorf("want %q, got %+v", says, p.Errors)
	}
}

// wantAddressKept checks that the plan of s does nothing, and warns of an address with the words.
func (w *testFleet) wantAddressKept(t *testing.T, s *spec.Spec, says string) {
	t.Helper()
	p := w.plan(s, plan.Options{})
	if len(p.Errors)+len(p.Operations) > 0 || !strings.Contains(messageText(p.Warnings, plan.CodeAddressTaken), says) {
		t.Errorf("want a warning with %q, got %+v", says, p)
	}
}

func TestTenantGetsAddressesOfThePoolOnly(t *testing.T) {
	w, old := newTestFleet(t, withNICs()), shopWith(spec.NIC{Network: "network.dual", FixedIP: "10.1.0.50"})
	w.withQuota(withNICs(), spec.Quota{Stack: "shop", PhysicalNetworks: []string{"shop"}})
	w.converge(old)
	base := withNICs(spec.NIC{Network: "network.dual", FixedIP: "10.1.0.60"}) // Its own stack has no limit.
	n := &base.Networks[1]
	n.PoolFirst, n.PoolLast, n.IPv6PoolFirst, n.IPv6PoolLast = "10.1.0.100", "10.1.0.110", "fd00::2", "fd00::20"
	n.DNS = []string{"10.1.0.105"}
	w.converge(base)
	for _, s := range []*spec.Spec{old, base} {
		w.wantAddressKept(t, s, "10.1.0.50 of shop/instance.web is outside the allocation_pool")
	}
	for says, nic := range map[string]spec.NIC{
		"fixed_ip 10.1.0.99 is outside":   {FixedIP: "10.1.0.99"},
		"extra_ips 10.1.0.111 is outside": {ExtraIPs: []string{"10.1.0.111"}},
		"widen its ipv6_allocation_pool":  {FixedIPv6: "FD00::21"},
		"of a name server":                {FixedIP: "10.1.0.105"},
	} {
		nic.Network = n.Address
		w.wantNoAddress(t, shopWith(nic), says)
	}
	p := w.converge(shopWith(spec.NIC{Network: n.Address, FixedIP: "10.1.0.100", ExtraIPs: []string{"10.1.0.110"}}))
	if text := messageText(append(p.Errors, p.Warnings...), plan.CodeAddressTaken); text != "" {
		t.Error(text)
	}
}

func TestNobodyGetsAHostsAddress(t *testing.T) {
	with := func(nic spec.NIC) *spec.Spec {
		s := withNICs(nic)
		s.Hosts[0].PeerURI, s.Hosts[0].InboundAddress = "qemu+ssh://root@10.0.0.2:22/system", "10.0.0.3"
		return s
	}
	w := newTestFleet(t, with(onN))
	links := []observed.Link{{Device: "br0", Addresses: []string{"10.0.0.4"}}, {Device: "br9", Addresses: []string{"10.0.0.5"}}}
	w.obs.Hosts["host.h1"].Links = links
	if w.converge(with(onN)); w.nicsOfA()[0].IP != "10.0.0.5" {
		t.Errorf("got %+v", w.nicsOfA())
	}
	for _, ip := range []string{"10.0.0.2", "10.0.0.3", "10.0.0.4"} {
		w.wantNoAddress(t, with(spec.NIC{Network: "network.n", FixedIP: ip}), "a host's own address")
	}
	links[1].Device = "br0"
	w.wantAddressKept(t, with(onN), "10.0.0.5 of instance.a is a host's own address")
}

func TestAddressIsUniqueOnItsWire(t *testing.T) {
	for _, twin := range []spec.Network{{Bridge: "br0"}, {PhysicalNetwork: "lan"}, {LibvirtNetwork: "lan"}} {
		twin.Address, twin.Name, twin.CIDR = "network.twin", "twin", "10.0.0.0/24"
		with := func(ip string) *spec.Spec {
			s := withNICs(onN, spec.NIC{Network: twin.Address, FixedIP: ip})
			s.Networks, s.Hosts[0].BridgeMappings = append(s.Networks, twin), map[string]string{"lan": "br0"}
			return s
		}
		w := newTestFleet(t, with(""))
		h := w.obs.Hosts["host.h1"]
		h.Links, h.Inventory.Networks = []observed.Link{{Device: "br0", Network: "lan"}}, []string{"lan"}
		w.recordHost("host.h1")
		w.wantNoAddress(t, with("10.0.0.9"), "by instance.a")
		if w.converge(with("")); w.nicsOfA()[1].IP != "10.0.0.3" { // after the other block's gateway and guest
			t.Errorf("got %+v", w.nicsOfA())
		}
		w.wantNoAddress(t, with("10.0.0.9"), "by instance.b")
		twin.Isolated = true
		w.converge(with("10.0.0.9"))
		twin.Isolated = false
		w.wantAddressKept(t, with("10.0.0.9"), "isolated = true")
	}
}

func TestAddressMayRepeatInAnotherVLAN(t *testing.T) {
	with := func(vlan int) *spec.Spec {
		s := withNICs(spec.NIC{Network: "network.twin", VLAN: vlan, FixedIP: "10.5.0.9"})
		s.Networks[2].CIDR = "10.5.0.0/24"
		twin := s.Networks[2]
		twin.Address, twin.Name = "network.twin", "twin"
		s.Networks = append(s.Networks, twin)
		s.Instances[1].NICs = []spec.NIC{{Network: "network.ovs", VLAN: 10, FixedIP: "10.5.0.9"}}
		return s
	}
	w := newTestFleet(t, with(20))
	w.converge(with(20))
	w.wantNoAddress(t, with(10), "by instance.b")
}
