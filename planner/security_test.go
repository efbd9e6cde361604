package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// secure puts instance.a in a security group with the given rules, plus an egress rule.
func secure(s *spec.Spec, rules ...string) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		g := spec.SecurityGroup{
			Address: "security_group.web", Name: "web", Rules: []spec.SecurityRule{{Direction: spec.Egress}},
		}
		for _, text := range rules {
			r, err := spec.ParseSecurityRule(text)
			if err != nil {
				panic(err)
			}
			g.Rules = append(g.Rules, r)
		}
		s.SecurityGroups = []spec.SecurityGroup{g}
		s.Instances[0].SecurityGroups = []spec.Address{g.Address}
	})
}

func shown(p *plan.Plan) string {
	var all []string
	for _, ch := range p.Changes {
		for _, a := range ch.Attributes {
			all = append(all, fmt.Sprintf("%s: %s -> %s", a.Name, a.Old, a.New))
		}
	}
	return strings.Join(all, "; ")
}

func TestSecurityGroupsChangeUnderTheGuest(t *testing.T) {
	plain := fleetSpec(2, inst("a", "small"))
	for name, c := range map[string]struct {
		from, to *spec.Spec
		want     string
	}{
		"first group": {plain, secure(plain, "ingress tcp/80"),
			"passes: all traffic (no security group) -> only traffic matching egress any, ingress tcp/80"},
		"no group": {secure(plain, "ingress tcp/80"), plain,
			"passes: only traffic matching egress any, ingress tcp/80 -> all traffic (no security group)"},
		"another rule": {secure(plain, "ingress tcp/80"), secure(plain, "ingress tcp/443"),
			"ingress tcp/443: closed -> open; ingress tcp/80: open -> closed"},
		"other order": {secure(plain, "ingress tcp/80", "ingress icmp"),
			secure(plain, "ingress icmp", "ingress tcp/80", "ingress icmp"), ""},
		"many rules": {secure(plain),
			secure(plain, "ingress tcp/1", "ingress tcp/2", "ingress tcp/3", "ingress tcp/4", "ingress tcp/5",
				"ingress tcp/6", "ingress tcp/7"), "ingress tcp/1: closed -> open; ingress tcp/2: closed -> open; " +
				"ingress tcp/3: closed -> open; ingress tcp/4: closed -> open; ingress tcp/5: closed -> open; " +
				"2 more rules: as it was -> changed"},
		"not guarded":   {plain, guarded(plain, spec.PortSecurityOff), "nic0 port_security: true -> false"},
		"said again":    {plain, guarded(plain, spec.PortSecurityOn), ""},
		"other address": {plain, guarded(plain, "", "10.0.0.9"), "nic0 allowed_addresses:  -> 10.0.0.9"},
		"ignored": {plain, edit(secure(plain), func(s *spec.Spec) {
			s.Instances[0].Lifecycle.IgnoreChanges = []string{"security_groups"}
		}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.from)
			w.converge(c.from)
			p := effectsOf(w.converge(c.to))
			if got := shown(p); got != c.want {
				t.Errorf("%s\nwant %s", got, c.want)
			}
			if p.Summary.Interrupt > 0 || len(p.Operations) > 1 ||
				len(p.Operations) == 1 && p.Operations[0].Action != state.Redefine {
				t.Errorf("%+v", p.Operations)
			}
		})
	}
}

func guarded(s *spec.Spec, how spec.PortSecurity, addresses ...string) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Instances[0].NICs = []spec.NIC{{Network: "network.n", PortSecurity: how, AllowedAddresses: addresses}}
	})
}

// TestGuestsOfBeforeStayUnguarded: after an upgrade, an existing guest gets no network filters until its block asks for
// them.
func TestGuestsOfBeforeStayUnguarded(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	for name, c := range map[string]struct {
		to   *spec.Spec
		want string
	}{
		"nothing written": {s, ""},
		"guarded":         {guarded(s, spec.PortSecurityOn), "nic0 port_security: false -> true"},
		"in a group": {secure(s), "nic0 port_security: false -> true; " +
			"passes: all traffic (no security group) -> only traffic matching egress any"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, s)
			w.converge(s)
			w.alter("instance.a", func(in *state.Instance) { in.Security, in.NICs[0].Strict = nil, false })
			w.checkConverged()
			if got := shown(effectsOf(w.converge(c.to))); got != c.want {
				t.Errorf("%s\nwant %s", got, c.want)
			}
		})
	}
}

// TestSecurityThatFailedIsTriedAgain expects a retry even if the edit is reverted, because the host may have either set
// of rules.
func TestSecurityThatFailedIsTriedAgain(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(secure(s, "ingress tcp/80"), plan.Options{})
	w.must(state.Command{Start: &state.Start{Operation: p.Operations[0].ID, Epoch: 1}})
	if in, _ := w.st.Instances.Get("instance.a"); !in.Security.Unsure ||
		!slices.Contains(in.Security.Rules, "ingress tcp/80") {
		t.Errorf("while it is under way: %+v", in.Security)
	}
	w.must(state.Command{Finish: &state.Finish{Operation: p.Operations[0].ID, Epoch: 1, Error: "x"}})
	if got := shown(w.replan()); got != "security_groups: not known -> as written" {
		t.Error(got)
	}
	if p := w.converge(s); len(p.Operations) != 1 {
		t.Errorf("%+v", p)
	}
}

// TestSavedGuestsKeepTheirGuards: a resumed guest has the NICs that it was suspended with.
func TestSavedGuestsKeepTheirGuards(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	s.Instances[0].State = spec.Suspended
	w := newTestFleet(t, s)
	w.converge(s)
	w.run()
	if p := w.plan(guarded(s, spec.PortSecurityOff), plan.Options{}); len(p.Operations) > 0 ||
		!slices.Contains(codes(p.Errors), plan.CodeTransition) {
		t.Errorf("%+v", p)
	}
	if p := w.plan(secure(s), plan.Options{}); len(p.Operations) != 1 {
		t.Errorf("other rules: %+v", p)
	}
}
