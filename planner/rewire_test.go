package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// withNICs returns a spec with networks of every kind, in which instance.a has the NICs and instance.b has 10.0.0.9.
func withNICs(nics ...spec.NIC) *spec.Spec {
	s := fleetSpec(1, inst("a", "small"), inst("b", "two"))
	s.Instances[0].NICs, s.Instances[1].NICs = nics, []spec.NIC{{Network: "network.n", FixedIP: "10.0.0.9"}}
	s.Networks = append(s.Networks,
		spec.Network{Address: "network.dual", Name: "dual", Bridge: "br0", CIDR: "10.1.0.0/24", IPv6CIDR: "fd00::/64",
			IPv6Gateway: "fd00::1", Routes: []spec.StaticRoute{{To: "10.9.0.0/16", Via: "10.1.0.1"}}},
		spec.Network{Address: "network.ovs", Name: "ovs", Bridge: "ovs0", OpenVSwitch: true},
		spec.Network{Address: "network.tap", Name: "tap", Macvtap: "eno9"})
	return s
}

var onN, onDual = spec.NIC{Network: "network.n"}, spec.NIC{Network: "network.dual"}

func (w *testFleet) nicsOfA() []state.NIC {
	in, _ := w.st.Instances.Get("instance.a")
	return in.NICs
}

func TestRewire(t *testing.T) {
	for name, c := range map[string]struct {
		from, to []spec.NIC
		want     string // of each NIC its name, the index of the one whose MAC it has, and its addresses
	}{
		"added":      {[]spec.NIC{onN}, []spec.NIC{onN, onDual}, "nic0 0 [10.0.0.2] nic1 -1 [10.1.0.2 fd00::2]"},
		"in front":   {[]spec.NIC{onN}, []spec.NIC{onDual, onN}, "nic1 -1 [10.1.0.2 fd00::2] nic0 0 [10.0.0.2]"},
		"first goes": {[]spec.NIC{onN, onDual}, []spec.NIC{onDual}, "nic1 1 [10.1.0.2 fd00::2]"},
		"all go":     {[]spec.NIC{onN}, nil, ""},
		"network":    {[]spec.NIC{onN}, []spec.NIC{onDual}, "nic0 0 [10.1.0.2 fd00::2]"},
		"tagged":     {[]spec.NIC{onN}, []spec.NIC{{Network: "network.ovs", VLAN: 5}}, "nic0 0 []"},
		"mac": {[]spec.NIC{onN}, []spec.NIC{{Network: "network.n", MAC: "52:54:00:00:00:01"}},
			"nic0 -1 [10.0.0.2]"},
		"addresses": {[]spec.NIC{onDual},
			[]spec.NIC{{Network: "network.dual", FixedIPv6: "fd00::50", ExtraIPs: []string{"10.1.0.7", "fd00::7"}}},
			"nic0 0 [10.1.0.2 fd00::50 10.1.0.7 fd00::7]"},
		"its own as an extra": {[]spec.NIC{onN}, []spec.NIC{{Network: "network.n", ExtraIPs: []string{"10.0.0.2"}}},
			"nic0 0 [10.0.0.3 10.0.0.2]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, withNICs(c.from...))
			w.converge(withNICs(c.from...))
			before := w.nicsOfA()
			if p := w.converge(withNICs(c.to...)); len(p.Operations) != 1 || p.Operations[0].Action != state.Rewire {
				t.Errorf("operations: %+v", p.Operations)
			}
			var got []string
			for _, n := range w.nicsOfA() {
				was := slices.IndexFunc(before, func(o state.NIC) bool { return o.MAC == n.MAC })
				got = append(got, fmt.Sprint(n.Name, " ", was, " ", slices.Collect(n.IPs)))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestRewireIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		second     []spec.NIC // in the place of the second of two NICs on network.n
		change     func(*testFleet, *spec.Spec)
		code, says string
	}{
		"one of two alike": {nil, nil, plan.CodeWhichNIC, "# nic1 10.0.0.3"},
		"taken address": {[]spec.NIC{{Network: "network.n", ExtraIPs: []string{"10.0.0.9"}}}, nil, plan.CodeAddressTaken,
			"extra_ips 10.0.0.9 belongs to instance.b"},
		"tag on a bridge": {[]spec.NIC{{Network: "network.n", VLAN: 5}}, nil, plan.CodeFilter, "vlan-tagged=1"},
		"tag on an old host": {[]spec.NIC{{Network: "network.n", VLAN: 5}},
			func(_ *testFleet, s *spec.Spec) { s.Networks[0].VLANFiltering = true },
			plan.CodeNetworkMissing, "needs libvirt 11"},
		"no such device": {[]spec.NIC{{Network: "network.tap"}}, func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h1"].Devices = []string{"lo", "eno1"}
		}, plan.CodeNetworkMissing, "device eno9"},
		"can't be filtered": {[]spec.NIC{{Network: "network.tap", PortSecurity: spec.PortSecurityOn}}, nil,
			plan.CodeUnsupported, "would have no effect"},
		"locked": {[]spec.NIC{onDual}, func(_ *testFleet, s *spec.Spec) { s.Instances[0].Locked = "audit" },
			plan.CodeLocked, "its NICs"},
		"paused": {[]spec.NIC{onDual}, func(w *testFleet, s *spec.Spec) {
			in, _ := w.st.Instances.Get("instance.a")
			w.domain(in).Power, s.Instances[0].State = observed.PowerPaused, spec.Paused
		}, plan.CodeTransition, "running or stopped"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, withNICs(onN, onN))
			w.converge(withNICs(onN, onN))
			s := withNICs(append([]spec.NIC{onN}, c.second...)...)
			if c.change != nil {
				c.change(w, s)
			}
			p := w.plan(s, plan.Options{})
			if !strings.Contains(messageText(p.Errors, c.code), c.says) ||
				slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.Action == state.Rewire }) {
				t.Errorf("errors %+v, operations %+v", p.Errors, p.Operations)
			}
		})
	}
}

// While a rewire is open, neither its old nor its new address goes to another instance.
func TestRewireHoldsBothAddresses(t *testing.T) {
	w := newTestFleet(t, withNICs(onN))
	w.converge(withNICs(onN))
	s := withNICs(onDual)
	rewire := w.approve(s, plan.Options{}).Operations[0]
	c := inst("c", "three")
	c.NICs = []spec.NIC{onN, onDual}
	s = edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, c) })
	create := w.plan(s, plan.Options{}).Operations[0]
	if nics := create.Build.NICs; nics[0].IP != "10.0.0.3" || nics[1].IP != "10.1.0.3" || nics[1].IPv6 != "fd00::3" {
		t.Errorf("the next instance gets %+v", nics)
	}
	create.Build.NICs[1].IPv6 = rewire.Build.NICs[0].IPv6
	approve := &state.Approve{Stack: "default", Base: w.st.Revision, Operations: []state.Operation{create}}
	r := w.apply(state.Command{Approve: approve})
	if r == nil || !strings.Contains(r.Message, "belongs to instance.a") {
		t.Errorf("the record's answer to an address of the rewire: %+v", r)
	}
	w.run()
	if ip := w.plan(s, plan.Options{}).Operations[0].Build.NICs[0].IP; ip != "10.0.0.2" {
		t.Errorf("after the rewire the next instance gets %s", ip)
	}
}

func TestGuestsFollowTheIPv6Subnet(t *testing.T) {
	w := newTestFleet(t, withNICs(onN))
	w.converge(withNICs(onN))
	for _, c := range [][2]string{{"fd07::/64", "fd07::2"}, {"fd08::/64", "fd08::2"}, {"", ""}} {
		s := withNICs(onN)
		s.Networks[0].IPv6CIDR = c[0]
		w.converge(s)
		if n := w.nicsOfA()[0]; n.IPv6 != c[1] || n.IP != "10.0.0.2" {
			t.Errorf("with %q: %+v", c[0], n)
		}
	}
}

func TestRewireSaysWhatTheGuestLoses(t *testing.T) {
	type nics = []spec.NIC
	open := spec.NIC{Network: "network.n", PortSecurity: spec.PortSecurityOff}
	fixed := func(n spec.NIC) spec.NIC { n.FixedIP = "10.0.0.50"; return n }
	ipv6 := func(s *spec.Spec) { s.Networks[0].IPv6CIDR = "fd07::/64" }
	stop := func(s *spec.Spec) { s.Instances[0].State = spec.Stopped }
	for name, c := range map[string]struct {
		from, to   nics
		change     func(*spec.Spec)
		interrupts bool
		says       string
	}{
		"added":              {nics{onN}, nics{onN, onDual}, nil, false, ""},
		"one more address":   {nics{onN}, nics{{Network: "network.n", ExtraIPs: []string{"10.0.0.7"}}}, nil, false, ""},
		"unplugged":          {nics{onN, onDual}, nics{onN}, nil, true, ""},
		"unplugged when off": {nics{onN, onDual}, nics{onN}, stop, false, ""},
		"network":            {nics{open}, nics{{Network: "network.ovs"}}, nil, true, "loses 10.0.0.2 at once"},
		"address":            {nics{onN}, nics{fixed(onN)}, nil, true, "loses 10.0.0.2 at once"},
		"unfiltered address": {nics{open}, nics{fixed(open)}, nil, true, "No filter keeps it from using 10.0.0.2"},
		"IPv6":               {nics{onN}, nics{onN}, ipv6, true, "SLAAC"},
		"unfiltered IPv6":    {nics{open}, nics{open}, ipv6, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, withNICs(c.from...))
			w.converge(withNICs(c.from...))
			s := withNICs(c.to...)
			if c.change != nil {
				c.change(s)
			}
			p := w.approve(s, plan.Options{})
			op := p.Operations[slices.IndexFunc(p.Operations, func(op state.Operation) bool {
				return op.Action == state.Rewire && op.Instance == "instance.a"
			})]
			for _, p := range []*plan.Plan{p, w.replan()} {
				if slices.ContainsFunc(p.Changes, func(ch plan.Change) bool {
					return ch.Address == "instance.a" && ch.Interrupts
				}) != (c.interrupts || s.Instances[0].State == spec.Stopped) || (op.Block != "") != c.interrupts {
					t.Errorf("block %q, changes %+v", op.Block, p.Changes)
				}
			}
			said := fmt.Sprint(slices.DeleteFunc(p.Warnings, func(m plan.Message) bool { return m.Address != "instance.a" }))
			for _, word := range []string{"at once", "No filter", "SLAAC"} {
				if !strings.Contains(said, c.says) || strings.Contains(said, word) != strings.Contains(c.says, word) {
					t.Fatalf("warnings: %s", said)
				}
			}
		})
	}
}

func TestReorderedBlocksChangeNothing(t *testing.T) {
	five, six := spec.NIC{Network: "network.ovs", VLAN: 5}, spec.NIC{Network: "network.ovs", VLAN: 6}
	w := newTestFleet(t, withNICs(five, six))
	w.converge(withNICs(five, six))
	if p := w.converge(withNICs(six, five)); len(p.Operations) > 0 {
		t.Errorf("operations: %+v", p.Operations)
	}
}

// shopWith returns a tenant with a network of its own, and an instance with the NICs.
func shopWith(nics ...spec.NIC) *spec.Spec {
	s := tenantSpec("shop", inst("web", "small"))
	s.Networks = []spec.Network{{Address: "shop/network.own", PhysicalNetwork: "shop"}}
	s.Instances[0].NICs, s.Instances[0].Lifecycle.IgnoreChanges = nics, []string{"security_groups"}
	return s
}

func TestTenantIsFilteredOnASharedNetworkWhateverItIgnores(t *testing.T) {
	base := withNICs()
	base.Hosts[0].BridgeMappings = map[string]string{"shop": "br1"}
	base.Quotas = []spec.Quota{{Stack: "shop", PhysicalNetworks: []string{"shop"}}}
	w := newTestFleet(t, base)
	w.obs.Hosts["host.h1"].Inventory.Bridges = []string{"br0", "br1"}
	w.recordHost("host.h1")
	w.converge(base)
	for _, own := range []spec.NIC{
		{Network: "shop/network.own", PortSecurity: spec.PortSecurityOff},
		{Network: "shop/network.own", AllowedAddresses: []string{"10.0.0.1"}},
	} {
		w.converge(shopWith(own))
		if in, _ := w.st.Instances.Get("shop/instance.web"); !in.NICs[0].Open && in.NICs[0].Allowed == "" {
			t.Errorf("on its own network: %+v", in.NICs)
		}
		w.converge(shopWith(onN))
		if in, _ := w.st.Instances.Get("shop/instance.web"); !in.Guards(in.NICs[0]) || in.NICs[0].Allowed != "" {
			t.Errorf("on the shared network: %+v", in.NICs)
		}
	}
}

func TestNetworksBetweenStacks(t *testing.T) {
	base := withNICs()
	base.Networks[1].Routes = append(base.Networks[1].Routes, spec.StaticRoute{To: "fd09::/64", Via: "fd00::9"})
	base.Networks = append(base.Networks,
		spec.Network{Address: "network.dhcp", Name: "dhcp", Bridge: "br0"},
		spec.Network{Address: "network.six", Name: "six", Bridge: "br0", IPv6CIDR: "fd06::/64", IPv6Gateway: "fd06::1"})
	base.Quotas = []spec.Quota{{Stack: "shop", PhysicalNetworks: []string{"shop"}}}
	w := newTestFleet(t, base)
	w.converge(base)
	w.converge(shopWith(onN))
	switched, trunk := edit(base, func(s *spec.Spec) { s.Networks = slices.Clone(s.Networks) }), shopWith(onN)
	switched.Networks[0].OpenVSwitch, trunk.Networks[0].OpenVSwitch = true, true
	for want, s := range map[string]*spec.Spec{
		"network.n can't be changed like this": switched,
		"can't be on Open vSwitch":             trunk,
		"can't choose a VLAN":                  shopWith(spec.NIC{Network: "shop/network.own", VLAN: 5}),
		"fixed_ipv6 10.0.0.1 is in no subnet":  shopWith(spec.NIC{Network: "network.n", FixedIPv6: "10.0.0.1"}),
		"fixed_ipv6 10.1.0.8 is the":           shopWith(spec.NIC{Network: "network.dual", FixedIPv6: "10.1.0.8"}),
		"fixed_ip fd06::1 is in no subnet":     shopWith(spec.NIC{Network: "network.six", FixedIP: "fd06::1"}),
		"extra_ips 10.5.0.1 is in no subnet":   shopWith(spec.NIC{Network: "network.dhcp", ExtraIPs: []string{"10.5.0.1"}}),
		"fixed_ip 10.1.0.1 is a router's":      shopWith(spec.NIC{Network: "network.dual", FixedIP: "10.1.0.1"}),
		"extra_ips fd00::9 is a router's":      shopWith(spec.NIC{Network: "network.dual", ExtraIPs: []string{"FD00::9"}}),
	} {
		if p := w.plan(s, plan.Options{}); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), want) {
			t.Errorf("want %q, got %q and %+v", want, subjects(p), p.Errors)
		}
	}
	base.Instances[0].NICs = []spec.NIC{{Network: "network.dual", FixedIP: "10.1.0.1"}}
	w.converge(base) // The network's own stack may run the router.
}
