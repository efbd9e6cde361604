package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// NICs are identified by label. The order of their blocks doesn't matter, and one NIC never gets another's settings.
func TestNICsInAnotherOrder(t *testing.T) {
	front, back := spec.NIC{Name: "front", Network: "network.n"}, spec.NIC{
		Name: "back", Network: "network.n", PortSecurity: spec.PortSecurityOff, Model: "e1000",
	}
	with := func(nics ...spec.NIC) *spec.Spec {
		s := fleetSpec(1, inst("a", "small"))
		s.Instances[0].NICs = nics
		return s
	}
	w := newTestFleet(t, with(front, back))
	w.converge(with(front, back))
	if p := w.plan(with(back, front), plan.Options{}); !p.Empty() || len(p.Errors) > 0 {
		t.Errorf("sorted: %+v %+v", p.Changes, p.Errors)
	}
	open := front
	open.PortSecurity = spec.PortSecurityOff
	w.converge(with(back, open))
	in, _ := w.st.Instances.Get("instance.a")
	if in.NICs[0].Name != "front" || !in.NICs[0].Open || !in.NICs[1].Open || in.NICs[0].Model != "" ||
		in.NICs[1].Model != "e1000" {
		t.Errorf("%+v", in.NICs)
	}
	renamed := front
	renamed.Name = "outside"
	if p := w.plan(with(back, renamed), plan.Options{}); len(p.Errors) > 0 {
		t.Errorf("another label: %+v", p.Errors)
	}
}
