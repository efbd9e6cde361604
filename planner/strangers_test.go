package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// onBridge returns a spec with one guest on a network of br0.
func onBridge(n spec.Network) *spec.Spec {
	s := fleetSpec(1, inst("a", "small"))
	n.Address, n.Name, n.Bridge = "network.n", "n", "br0"
	s.Networks[0] = n
	return s
}

func TestFirstGuestIsNoRouter(t *testing.T) {
	for want, n := range map[string]spec.Network{
		"10.0.0.2":  {CIDR: "10.0.0.0/24"},
		"10.0.1.1":  {CIDR: "10.0.1.0/24", Gateway: "10.0.1.254"},
		"10.0.2.1":  {CIDR: "10.0.2.0/24", PoolFirst: "10.0.2.1", PoolLast: "10.0.2.9"},
		"10.0.3.2":  {CIDR: "10.0.3.0/30"},
		"10.0.4.0":  {CIDR: "10.0.4.0/31"},
		"10.0.5.4":  {CIDR: "10.0.5.0/24", DNS: []string{"10.0.5.2"}, Routes: []spec.StaticRoute{{Via: "10.0.5.3"}}},
		"10.0.6.66": {CIDR: "10.0.6.64/26"},
		"fd00::2":   {CIDR: "fd00::/64"},
		"fd01::2":   {CIDR: "fd01::/64", Gateway: "fe80::1"},
	} {
		w := newTestFleet(t, onBridge(n))
		if w.converge(onBridge(n)); w.nicsOfA()[0].IP != want {
			t.Errorf("got %s, want %s", w.nicsOfA()[0].IP, want)
		}
	}
}

func TestLikelyRoutersAreLeftOutOfASmallSubnet(t *testing.T) {
	s := onBridge(spec.Network{CIDR: "10.0.0.0/29"})
	s.Instances = many("web", "small", 5)
	w := newTestFleet(t, s)
	if text := messageText(w.plan(s, plan.Options{}).Errors, plan.CodeNoAddress); !strings.Contains(text, "where routers") {
		t.Errorf("the fifth guest: %q", text)
	}
	s.Networks[0].Gateway = "10.0.0.6"
	w.converge(s)
}

func TestGuestKeepsTheFirstAddress(t *testing.T) {
	s := onBridge(spec.Network{CIDR: "10.0.0.0/24"})
	s.Instances[0].TrashRetention = spec.DefaultTrashRetention
	pooled := onBridge(spec.Network{CIDR: "10.0.0.0/24", PoolFirst: "10.0.0.1"})
	pooled.Instances = s.Instances
	w := withDisks(t, pooled)
	if p := w.converge(s); len(p.Operations) > 0 {
		t.Errorf("%+v", p.Operations)
	}
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
	if w.converge(s); w.nicsOfA()[0].IP != "10.0.0.1" {
		t.Errorf("it is back from the trash with %+v", w.nicsOfA())
	}
}

func TestMonitorKeepsItsAddress(t *testing.T) {
	s := fleetSpec(1)
	s.Pools[0].Ceph = &spec.Ceph{Monitors: []string{"10.0.0.2", "10.0.0.3:6789", "ceph.example.org"}}
	rules := NewAddressRules(state.State{}, s, &observed.Fleet{})
	for ip, spare := range map[string]bool{"10.0.0.2": false, "10.0.0.3": false, "10.0.0.4": true} {
		if rules.IsSpare(AddressUse{Holder: "instance.a", Network: &s.Networks[0], IP: ip}) != spare {
			t.Errorf("%s: want %v", ip, spare)
		}
	}
}

func TestCIDROverAdoptedGuestsIsWarnedOf(t *testing.T) {
	w := newTestFleet(t, onBridge(spec.Network{}))
	w.converge(onBridge(spec.Network{}))
	w.alter("instance.a", func(in *state.Instance) { in.Found = &state.Found{} })
	for name, mend := range map[string]func(*spec.Spec){
		"":         func(*spec.Spec) {},
		"pool":     func(s *spec.Spec) { s.Networks[0].PoolFirst = "10.0.0.100" },
		"fixed_ip": func(s *spec.Spec) { s.Instances[0].NICs[0].FixedIP = "10.0.0.2" },
	} {
		s := onBridge(spec.Network{CIDR: "10.0.0.0/24", Gateway: "10.0.0.1"})
		s.Instances = append(s.Instances, inst("b", "two"), inst("c", "three"))
		mend(s)
		p := w.plan(s, plan.Options{})
		said := fmt.Sprint(p.Warnings)
		if n := strings.Count(said, "doesn't know the addresses of instance.a"); (n == 1) != (name == "") || n > 1 ||
			strings.Contains(said, "rebuild") {
			t.Errorf("%q: %s", name, said)
		}
	}
}

func TestForeignDomainsKeepTheirAddresses(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	for i, bridge := range []string{"br0", "br1"} {
		mac := fmt.Sprint("52:54:00:00:00:0", i)
		w.obs.Hosts["host.h1"].Domains = append(w.obs.Hosts["host.h1"].Domains, observed.Domain{
			UUID: bridge, Name: "on-" + bridge, Power: observed.PowerRunning, MACs: []string{mac},
			Plugs: []observed.Plug{{Kind: "bridge", Source: bridge}},
		})
	}
	w.obs.Sightings = map[spec.Address][]observed.Sighting{"host.h1": {
		{UUID: "br0", MAC: "52:54:00:00:00:00", IP: "10.0.0.2"}, {UUID: "br1", MAC: "52:54:00:00:00:01", IP: "10.0.0.3"},
	}}
	text := messageText(w.plan(s, plan.Options{}).Warnings, plan.CodeAddressTaken)
	if !strings.Contains(text, "gets 10.0.0.3, but novaplan doesn't know the addresses of domain on-br0 on h1.") {
		t.Error(text)
	}
	s.Instances[0].NICs[0].FixedIP = "10.0.0.2"
	text = messageText(w.converge(s).Warnings, plan.CodeAddressTaken)
	if !strings.Contains(text, "on-br0 on h1 is seen to use") {
		t.Error(text)
	}
}
