package scope

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

var shop = Scope{Selected: true, Tenant: "shop", Confined: true}

func TestRedactor(t *testing.T) {
	redact := shop.Redactor(state.State{Desired: state.NewDesired(&spec.Spec{Hosts: []spec.Host{
		{Address: "host.a", Name: "a", URI: "qemu+ssh://root@10.0.0.1/system"},
		{Address: "host.b", Name: "b", URI: "qemu+tls://[fd00::1]/system"},
	}})})
	for text, want := range map[string]string{
		"qemu+ssh://root@10.0.0.1/system: dial 10.0.0.1:22": "a: dial a:22",
		"to tcp://192.0.2.1:49152 from [fd00::1]:16514":     "to a host from b:16514",
		"10.0.0.15 fetches https://example.org/x":           "10.0.0.15 fetches https://example.org/x",
		`shop/instance.a is near blog/instance.b["x"]`:      "shop/instance.a is near a guest of another stack",
	} {
		if got := redact(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPlanKeepsARequestedAddress(t *testing.T) {
	const summary = "fixed_ip 10.0.0.1 is a host's own address"
	hosts := []spec.Host{{Address: "host.a", Name: "a", URI: "qemu+ssh://10.0.0.1/system"}}
	got := shop.newPlanRedactor(state.State{Desired: state.NewDesired(&spec.Spec{Hosts: hosts})}).messages(
		[]wire.Message{{Address: "shop/instance.a", Code: plan.CodeAddressTaken, Summary: summary}})
	if got[0].Summary != summary {
		t.Error(got[0].Summary)
	}
}

func TestATenantLearnsHowManyOfItsGuestsWereOmitted(t *testing.T) {
	status := &wire.Status{Omitted: 3}
	Scope{}.confineStatus(func(text string) string { return text }, status)
	if status.Omitted != 3 {
		t.Errorf("omitted is %d, want 3", status.Omitted)
	}
}

func TestPlanHidesHosts(t *testing.T) {
	p := &wire.Plan{
		Hosts:    []wire.PlanHost{{Name: "a", Error: "secret"}},
		Warnings: []wire.Message{{Address: "host.a", Summary: "secret"}},
		Errors:   []wire.Message{{Address: "host.a", Code: "c", Summary: "secret", Blocks: true}},
		Unplaced: []wire.Unplaced{
			{Placement: &wire.Placement{Nearest: &wire.Nearest{Filter: "ram", Message: "1 free"}}},
		},
	}
	shop.Plan(state.State{}, p)
	if p.Hosts[0].Error != "" || len(p.Warnings) > 0 || p.Errors[0].Summary != "host.a has a problem (c)" ||
		!p.Errors[0].Blocks || p.Unplaced[0].Placement.Nearest.Message == "1 free" {
		t.Errorf("%+v", p)
	}
}

func TestATenantCancelsOnlyItsOwnRequests(t *testing.T) {
	var st state.State
	now := time.Unix(1000, 0)
	st.Requests = st.Requests.With("1", &state.Request{ID: "drain", At: now}).
		With("2", &state.Request{ID: "own", At: now, Tenant: "shop"})
	for _, o := range []*state.Operation{
		{ID: "a", Request: "drain", Instance: "shop/instance.a", Approved: now},
		{ID: "b", Request: "own", Instance: "shop/instance.b", Approved: now},
		{ID: "c", Request: "own", Instance: "shop/instance.c", Approved: now.Add(-time.Hour)},
		{ID: "d", Request: "own", Instance: "blog/instance.d", Approved: now},
	} {
		o.Phase, o.Action = state.Pending, state.Reboot
		st.Operations = st.Operations.With(o.ID, o)
	}
	st = st.Reindex()
	if got := append(shop.Cancellable(st, "drain"), shop.Cancellable(st, "own")...); !slices.Equal(got, []string{"b"}) {
		t.Errorf("it may cancel %v", got)
	}
}

func TestRecordedStopTakesNoSpec(t *testing.T) {
	stop := plan.Options{Asks: []plan.Ask{{Action: plan.AskStop, Instance: "instance.a", Record: true}}}
	if _, err := (Scope{}).Options(state.State{}, stop, nil); err != nil {
		t.Errorf("alone: %v", err)
	}
	if _, err := (Scope{}).Options(state.State{}, stop, &spec.Spec{}); err == nil {
		t.Error("it is accepted with a spec")
	}
	stop.Destroy = true
	if _, err := (Scope{}).Options(state.State{}, stop, nil); err == nil {
		t.Error("it is accepted with a destroy")
	}
}
