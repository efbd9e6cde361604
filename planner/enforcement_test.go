package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// closedFleet returns a spec whose guests have a security group.
func closedFleet(hosts, guests int) *spec.Spec {
	s := fleetSpec(hosts, many("a", "small", guests)...)
	s.SecurityGroups = []spec.SecurityGroup{{Address: "security_group.g", Name: "g"}}
	for i := range s.Instances {
		s.Instances[i].SecurityGroups = []spec.Address{"security_group.g"}
	}
	return s
}

func (w *testFleet) bypass(host spec.Address, all ...observed.Bypass) {
	w.obs.Hosts[host].Safeguards.Bypasses = all
}

var noIPTables = observed.Bypass{Setting: observed.CallIPTables}

func TestNoNewGuestReliesOnABypassedSetting(t *testing.T) {
	tagged := func(s *spec.Spec) {
		s.Networks[0].VLANFiltering, s.Instances[0].NICs[0].VLAN = true, 5
		s.Hosts[0].Capabilities = map[string]string{"libvirt_version": "11.3.0"}
	}
	open := func(s *spec.Spec) { s.Instances[0].SecurityGroups = nil }
	untagging := func(bridge string) observed.Bypass {
		return observed.Bypass{Setting: observed.VLANFiltering, Bridge: bridge}
	}
	for name, c := range map[string]struct {
		bypass  observed.Bypass
		changes []func(*spec.Spec)
		relies  bool
	}{
		"group":         {noIPTables, nil, true},
		"no group":      {noIPTables, []func(*spec.Spec){open}, false},
		"bridge's own":  {observed.Bypass{Setting: observed.CallIPTables, Except: []string{"br0"}}, nil, false},
		"tag":           {untagging("br0"), []func(*spec.Spec){tagged}, true},
		"no tag":        {untagging("br0"), nil, false},
		"other bridge":  {untagging("br1"), []func(*spec.Spec){tagged}, false},
		"tag and group": {observed.Bypass{Setting: observed.FilterTagged}, []func(*spec.Spec){tagged}, true},
		"tag, no group": {observed.Bypass{Setting: observed.FilterTagged}, []func(*spec.Spec){tagged, open}, false},
	} {
		s := closedFleet(1, 1)
		for _, change := range c.changes {
			change(s)
		}
		w := newTestFleet(t, s)
		w.bypass("host.h1", c.bypass)
		p := w.plan(s, plan.Options{})
		if (len(p.Unplaced) > 0) != c.relies || (verdictOn(p, plan.CodeUnenforced) == "attention") != c.relies {
			t.Errorf("%s: %+v\n%s", name, p.Unplaced, messagesOf(p))
		}
	}
}

func TestARunningGuestGetsNoTagThatItsHostIgnores(t *testing.T) {
	s := withNICs(spec.NIC{Network: "network.n"})
	tagged := withNICs(spec.NIC{Network: "network.n", VLAN: 5})
	tagged.Networks[0].VLANFiltering = true
	tagged.Hosts[0].Capabilities = map[string]string{"libvirt_version": "11.3.0"}
	w := newTestFleet(t, s)
	w.converge(s)
	w.bypass("host.h1", observed.Bypass{Setting: observed.VLANFiltering, Bridge: "br0"})
	wantRefusedFor(t, w.plan(tagged, plan.Options{}), "vlan_filtering of br0 is off")
}

func TestMovesAndBypassedSettings(t *testing.T) {
	s := closedFleet(3, 2)
	begin := func() *testFleet { // Both guests are on h1.
		w := newTestFleet(t, s)
		w.bypass("host.h2", noIPTables)
		w.bypass("host.h3", noIPTables)
		w.converge(s)
		return w
	}
	wantBothOn := func(w *testFleet, host spec.Address) {
		t.Helper()
		if a, b := w.at("instance.a[0]"), w.at("instance.a[1]"); a != host || b != host {
			t.Errorf("they are on %s and %s, want %s", a, b, host)
		}
	}
	w := begin()
	wantBothOn(w, "host.h1")
	wantRefusedFor(t, w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{}), "bridge-nf-call-iptables")
	w.bypass("host.h1", noIPTables) // They have nothing left to lose.
	w.converge(drain(s, "h1", spec.ModeDrain))

	w = begin()
	if p := w.converge(w.fenceHost(s, "h1")); p.Summary.Evacuate != 2 {
		t.Errorf("the evacuation waits for a setting: %s", messagesOf(p))
	}
	w = begin()
	w.bypass("host.h3")
	w.converge(w.fenceHost(s, "h1"))
	wantBothOn(w, "host.h3")
}
