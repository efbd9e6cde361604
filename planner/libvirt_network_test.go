package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestPortSecurityOnALibvirtNetworkWithoutFilters(t *testing.T) {
	with := func(nic spec.NIC) *spec.Spec {
		nic.Network = "network.lan"
		s := withNICs(nic)
		s.Networks = append(s.Networks, spec.Network{Address: "network.lan", Name: "lan", LibvirtNetwork: "lan"})
		return s
	}
	w := newTestFleet(t, with(spec.NIC{}))
	h := w.obs.Hosts["host.h1"]
	h.Links, h.Inventory.Networks = []observed.Link{{Network: "lan", Unfiltered: "macvtap"}}, []string{"lan"}
	w.recordHost("host.h1")
	isRefused := func(nic spec.NIC) bool {
		text := messageText(w.plan(with(nic), plan.Options{}).Errors, plan.CodeUnsupported)
		return strings.Contains(text, "can't have port security")
	}
	if !isRefused(spec.NIC{}) {
		t.Error("a new guest gets a filter there")
	}

	w.converge(with(spec.NIC{PortSecurity: spec.PortSecurityOff}))
	if !isRefused(spec.NIC{}) {
		t.Error("a guest that has had port security off gets a filter there")
	}
	in, _ := w.st.Instances.Get("instance.a")
	in.Security, in.NICs[0].Open = nil, false // as an adopted guest has it
	if p := w.plan(with(spec.NIC{}), plan.Options{}); len(p.Errors)+len(p.Operations) > 0 {
		t.Errorf("a guest without filters: %+v, %+v", p.Errors, p.Operations)
	}
	if !isRefused(spec.NIC{PortSecurity: spec.PortSecurityOn}) {
		t.Error("a guest without filters gets one there")
	}
}
