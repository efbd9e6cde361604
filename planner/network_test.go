package planner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// plugIn has the domains of a fleet plugged into a bridge.
func (w *testFleet) plugIn(bridge string) {
	for _, h := range w.obs.Hosts {
		for i := range h.Domains {
			d := &h.Domains[i]
			d.Plugs = nil
			for range d.MACs {
				d.Plugs = append(d.Plugs, observed.Plug{Kind: "bridge", Source: bridge})
			}
		}
	}
}

func onNetwork(s *spec.Spec, change func(*spec.Network)) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Networks = append([]spec.Network{}, s.Networks...)
		change(&s.Networks[0])
	})
}

func messageText(all []plan.Message, code string) string {
	for _, m := range all {
		if m.Code == code {
			return m.Summary + "\n" + strings.Join(m.Detail, "\n")
		}
	}
	return ""
}

// TestNetworkChanges: each attribute of a network block shows in the plan, with the guests that it touches.
func TestNetworkChanges(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"), inst("b", "small"))
	for name, c := range map[string]struct {
		change     func(*spec.Network)
		shown      string
		operations int
		code, says string // a warning
	}{
		"bridge": {func(n *spec.Network) { n.Bridge = "br1" },
			"bridge: br0 -> br1; nic0 bridge: br0 -> br1; nic0 bridge: br0 -> br1", 2, "", ""},
		"dns": {func(n *spec.Network) { n.DNS = []string{"10.0.0.53"} }, "dns:  -> 10.0.0.53", 0,
			plan.CodeFirstBoot, "a, b: as before"},
		"gateway": {func(n *spec.Network) { n.Gateway = "10.0.0.254" }, "gateway: 10.0.0.1 -> 10.0.0.254", 0,
			plan.CodeFirstBoot, "network.n: gateway changed"},
		"mtu": {func(n *spec.Network) {
			n.MTU = 9000
		}, "mtu:  -> 9000; nic0 mtu, from its next start:  -> 9000; nic0 mtu, from its next start:  -> 9000", 2,
			"", ""},
		"pool": {func(n *spec.Network) { n.PoolFirst, n.PoolLast = "10.0.1.0", "10.0.1.9" },
			"allocation_pool:  -> 10.0.1.0-10.0.1.9", 0, "", ""},
		"cidr": {func(n *spec.Network) { n.CIDR, n.Gateway = "10.1.0.0/16", "" },
			"cidr: 10.0.0.0/16 -> 10.1.0.0/16; gateway: 10.0.0.1 -> ", 0,
			plan.CodeOutsideCIDR, "a (10.0.0.2), b (10.0.0.3)"},
		"wider cidr": {func(n *spec.Network) { n.CIDR = "10.0.0.0/8" }, "cidr: 10.0.0.0/16 -> 10.0.0.0/8", 0,
			plan.CodeOutsideCIDR, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, s)
			w.obs.Hosts["host.h1"].Inventory.Bridges = []string{"br0", "br1"}
			w.recordHost("host.h1")
			w.converge(s)
			w.plugIn("br0")
			p := w.approve(onNetwork(s, c.change), plan.Options{})
			if got := shown(p); got != c.shown || len(p.Operations) != c.operations || p.Summary.Interrupt != 0 ||
				len(p.Errors) > 0 {
				t.Errorf("%s, %d operations, errors %+v\nwant %s", got, len(p.Operations), p.Errors, c.shown)
			}
			if got := messageText(p.Warnings, c.code); !strings.Contains(got, c.says) || c.says == "" && got != "" {
				t.Errorf("it says %q, want %q", got, c.says)
			}
			w.run()
			w.plugIn(onNetwork(s, c.change).Networks[0].Bridge)
			w.checkConverged()
		})
	}
}

// TestMissingBridge: a missing bridge is detected before a guest on that host is stopped, started or reconnected.
func TestMissingBridge(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	typo := onNetwork(s, func(n *spec.Network) { n.Bridge = "br9" })
	begin := func(t *testing.T) *testFleet {
		w := newTestFleet(t, s)
		w.converge(s)
		w.plugIn("br0")
		return w
	}
	refused := func(t *testing.T, p *plan.Plan) {
		t.Helper()
		if got := messageText(p.Errors, plan.CodeNetworkMissing); !strings.Contains(got, "on h1 n needs the bridge br9") ||
			!strings.Contains(got, "a stays as it is") || len(p.Operations) > 0 {
			t.Errorf("it says %q, and does %+v", got, p.Operations)
		}
	}
	t.Run("named in the spec", func(t *testing.T) { refused(t, begin(t).plan(typo, plan.Options{})) })
	t.Run("and another state", func(t *testing.T) {
		refused(t, begin(t).plan(edit(typo, func(s *spec.Spec) { s.Instances[0].State = spec.Stopped }), plan.Options{}))
	})
	t.Run("and another size", func(t *testing.T) {
		refused(t, begin(t).plan(edit(typo, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.big" }), plan.Options{}))
	})
	t.Run("a reboot", func(t *testing.T) {
		refused(t, begin(t).plan(typo, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a", Hard: true}}}))
	})
	t.Run("gone from the host", func(t *testing.T) {
		w := begin(t)
		w.obs.Hosts["host.h1"].Inventory.Bridges = nil
		p := w.plan(s, plan.Options{})
		if got := messageText(p.Warnings, plan.CodeNetworkMissing); !strings.Contains(got, "needs the bridge br0") ||
			len(p.Errors) > 0 {
			t.Errorf("a guest that runs: %q, %+v", got, p.Errors)
		}
		w.obs.Hosts["host.h1"].Domains[0].Power = observed.PowerOff
		if p := w.plan(s, plan.Options{}); messageText(p.Errors, plan.CodeNetworkMissing) == "" || len(p.Operations) > 0 {
			t.Errorf("one that should be started: %+v, %+v", p.Errors, p.Operations)
		}
	})
}

// TestPluggedInElsewhere: a NIC that was reconnected by hand is moved back unless Options.Leave excludes that. A change
// that the host can't make live is reported until the guest's next start.
func TestPluggedInElsewhere(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.plugIn("br7")
	p := w.plan(s, plan.Options{})
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Redefine ||
		p.Operations[0].Reason.Code != plan.ReasonFoundChanged {
		t.Errorf("plugged in elsewhere by hand: %+v", p.Operations)
	}
	if p := w.plan(s, plan.Options{Leave: []string{plan.ReasonFoundChanged}}); len(p.Operations) > 0 {
		t.Errorf("though it is to be left: %+v", p.Operations)
	}
	w.plugIn("br0")
	w.obs.Hosts["host.h1"].Domains[0].LivePlugs = []observed.Plug{{Kind: "bridge", Source: "br7"}}
	if p := w.plan(s, plan.Options{}); !strings.Contains(messageText(p.Warnings, plan.CodeNextStart), "br7, not br0") ||
		len(p.Operations) > 0 {
		t.Errorf("until its next start: %+v, %+v", p.Warnings, p.Operations)
	}
}

// TestStrangersOnADrainingHost: a drained host that still has foreign guests isn't reported as empty.
func TestStrangersOnADrainingHost(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.obs.Hosts["host.h1"].Domains = append(w.obs.Hosts["host.h1"].Domains,
		observed.Domain{UUID: "1", Name: "old-db", Power: observed.PowerRunning}, observed.Domain{UUID: "2", Name: "x\x1b[2J", Power: observed.PowerOff})
	drained := edit(s, func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain })
	if got := messageText(w.plan(drained, plan.Options{}).Warnings, plan.CodeForeignGuests); !strings.Contains(got,
		`h1 is draining, and keeps 2 guests that aren't novaplan's: old-db, "x\x1b[2J"`) {
		t.Errorf("it says %q", got)
	}
	if !slices.ContainsFunc(w.plan(drained, plan.Options{}).Warnings, func(m plan.Message) bool { return m.Unreached }) {
		t.Error("the drain counts as reached, although one of them runs")
	}
	if got := messageText(w.plan(s, plan.Options{}).Warnings, plan.CodeForeignGuests); got != "" {
		t.Errorf("of a host that stays: %q", got)
	}
}

// TestNICModelChanges: the new model is recorded at once and takes effect at the next start.
func TestNICModelChanges(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	changed := edit(s, func(s *spec.Spec) { s.Instances[0].NICs = []spec.NIC{{Network: "network.n", Model: "e1000e"}} })
	if p := w.converge(changed); shown(p) != "nic0 model, from its next start: virtio -> e1000e" ||
		p.Summary.Interrupt != 0 {
		t.Errorf("%s, %+v", shown(p), p.Summary)
	}
	locked := edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "by me" })
	if p := w.plan(locked, plan.Options{}); len(p.Operations) > 0 || messageText(p.Errors, plan.CodeLocked) == "" {
		t.Errorf("of a locked one: %+v %+v", p.Operations, p.Errors)
	}
}

// TestGatewayIsNobodysAddress: with a guest's own address as the gateway, that guest would lose the network.
func TestGatewayIsNobodysAddress(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.plan(onNetwork(s, func(n *spec.Network) { n.Gateway = "10.0.0.2" }), plan.Options{})
	if m := p.Blocked(); m == nil || m.Summary != "network.n: gateway 10.0.0.2 is the address of instance.a" {
		t.Errorf("%+v", p.Errors)
	}
}

func TestANetworkWithAnotherMTUThanItsBridge(t *testing.T) {
	for _, c := range []struct {
		network, bridge int
		says            string
	}{{1400, 1500, "lowers it"}, {9000, 1500, "Larger packets"}, {9000, 9000, ""}, {0, 9000, ""}, {1400, 0, ""}} {
		s := onNetwork(fleetSpec(1, inst("a", "small"), inst("b", "small")), func(n *spec.Network) { n.MTU = c.network })
		w := newTestFleet(t, s)
		w.obs.Hosts["host.h1"].MTUs = map[string]int{"br0": c.bridge}
		if got := messageText(w.plan(s, plan.Options{}).Warnings, plan.CodeMTU); !strings.Contains(got, c.says) ||
			c.says == "" && got != "" {
			t.Errorf("%d on a bridge with %d: the plan says %q", c.network, c.bridge, got)
		}
	}
}

func TestAMacvtapThatAppArmorMayTake(t *testing.T) {
	for _, c := range []struct {
		host, block, backedUp string
		warns                 bool
	}{
		{"true", "", "guest", true}, {"true", "", "volume", true}, {"true", "", "", false},
		{"true", "false", "guest", false}, {"", "", "guest", false},
	} {
		s := onNetwork(fleetSpec(1, inst("a", "small")), func(n *spec.Network) { n.Bridge, n.Macvtap = "", "eno1" })
		s.Hosts[0].Capabilities = map[string]string{"drops_macvtap": c.block}
		s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 50}}
		s.Instances[0].Attach = []spec.Attach{{Volume: "volume.v"}}
		backup := &spec.Backup{Interval: time.Hour, Folder: "/backups"}
		if c.backedUp == "guest" {
			s.Instances[0].Backup = backup
		} else if c.backedUp == "volume" {
			s.Volumes[0].Backup = backup
		}
		w := newTestFleet(t, s)
		w.obs.Hosts["host.h1"].Inventory.Capabilities = map[string]string{"drops_macvtap": c.host}
		if got := messageText(w.plan(s, plan.Options{}).Warnings, plan.CodeMacvtap); strings.Contains(got, "instance.a") != c.warns {
			t.Errorf("%+v: the plan says %q", c, got)
		}
	}
}

// The guests of a network may all belong to other stacks, so the plan that writes its MTU has to warn.
func TestANewMTUIsComparedWithoutGuests(t *testing.T) {
	s := onNetwork(fleetSpec(2), func(n *spec.Network) { n.MTU = 1400 })
	w := newTestFleet(t, s)
	w.obs.Hosts["host.h2"].MTUs = map[string]int{"br0": 1500}
	if got := messageText(w.plan(s, plan.Options{}).Warnings, plan.CodeMTU); !strings.Contains(got, "br0 on h2 has 1500") {
		t.Errorf("the plan says %q", got)
	}
}
