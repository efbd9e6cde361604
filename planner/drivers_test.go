package planner

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func withoutPortSecurity(s *spec.Spec) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Instances[0].NICs = []spec.NIC{{Network: "network.n", PortSecurity: spec.PortSecurityOff}}
	})
}

func wantRefusedFor(t *testing.T, p *plan.Plan, cause string) {
	t.Helper()
	got, _ := json.Marshal([]any{p.Errors, p.Unplaced})
	if !strings.Contains(string(got), cause) {
		t.Errorf("want a refusal for %q, got %s", cause, got)
	}
	for _, op := range p.Operations {
		if op.Instance != "" {
			t.Errorf("it plans to %s %s", op.Action, op.Instance)
		}
	}
}

func TestHostWithoutFilters(t *testing.T) {
	filtered := fleetSpec(1, inst("a", "small"))
	open := withoutPortSecurity(filtered)
	w := newTestFleet(t, filtered)
	gaps := &w.obs.Hosts["host.h1"].Gaps
	gaps.NoFilters = true
	wantRefusedFor(t, w.plan(filtered, plan.Options{}), "nwfilter driver")
	w.converge(open)
	wantRefusedFor(t, w.plan(filtered, plan.Options{}), "nwfilter driver")

	gaps.NoFilters = false
	w.converge(filtered)
	gaps.NoFilters = true
	if p := w.replan(); len(p.Errors)+len(p.Operations) > 0 || messageText(p.Warnings, plan.CodeNetworkMissing) == "" {
		t.Errorf("a filtered guest that runs there: %+v", p)
	}
	reboot := plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a", Hard: true}}}
	wantRefusedFor(t, w.plan(filtered, reboot), "nwfilter driver")
	w.converge(open)
}

func TestFilteredGuestsAvoidHostsWithoutFilters(t *testing.T) {
	s := withoutPortSecurity(fleetSpec(2, inst("open", "small"), inst("a", "small"), inst("b", "small")))
	w := newTestFleet(t, s)
	w.obs.Hosts["host.h1"].Gaps.NoFilters = true
	w.converge(s)
	if w.at("instance.a") != "host.h2" || w.at("instance.b") != "host.h2" {
		t.Errorf("they are on %s and %s", w.at("instance.a"), w.at("instance.b"))
	}
	wantRefusedFor(t, w.plan(drain(s, "h2", spec.ModeDrain), plan.Options{}), "nwfilter driver")
}

func TestUnlistedBridgesAreAssumed(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	h := w.obs.Hosts["host.h1"]
	h.Inventory.Bridges, h.Gaps.UnlistedBridges, h.Gaps.NoNetworks = nil, true, true
	w.recordHost("host.h1")
	nat := onNetwork(s, func(n *spec.Network) { n.Bridge, n.LibvirtNetwork = "", "default" })
	wantRefusedFor(t, w.plan(nat, plan.Options{}), "network driver")
	w.converge(s)
	w.plugIn("br0")
	if p := w.replan(); len(p.Warnings) > 0 {
		t.Errorf("warnings: %+v", p.Warnings)
	}
	p := w.plan(onNetwork(s, func(n *spec.Network) { n.Bridge = "br9" }), plan.Options{})
	if got := messageText(p.Warnings, plan.CodeNetworkMissing); !strings.Contains(got, "the new bridge of a is unchecked") {
		t.Errorf("another bridge: %q", got)
	}
}

func TestHostThatIsOnIsNotToBeFenced(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.obs.Hosts["host.h1"] = &observed.Host{FailedDriver: "secret", Error: "libvirt's secret driver is unavailable"}
	got := fmt.Sprint(w.replan().Warnings)
	if !strings.Contains(got, "secret driver") || strings.Contains(got, "fenced") || strings.Contains(got, "answer") {
		t.Error(got)
	}
}
