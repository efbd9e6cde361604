package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func (w *testFleet) filterOf(address string) string {
	in, _ := w.st.Instances.Get(address)
	return fmt.Sprint(in.NICs[0].Strict, strings.Fields(in.NICs[0].Allow), in.Security.MemberRules)
}

func (w *testFleet) wantFilter(address, want string) {
	w.t.Helper()
	if got := w.filterOf(address); got != want {
		w.t.Fatalf("%s has %s, want %s", address, got, want)
	}
}

// joined puts all instances into the group of secure.
func joined(s *spec.Spec) *spec.Spec {
	for i := range s.Instances {
		s.Instances[i].SecurityGroups = []spec.Address{"security_group.web"}
	}
	return s
}

func TestRulesFollowTheMembersOfAGroup(t *testing.T) {
	webs := func(n int) *spec.Spec {
		return joined(secure(fleetSpec(2, many("web", "small", n)...),
			"ingress 112 group security_group.web", "ingress udp ::/0 group security_group.web"))
	}
	w := newTestFleet(t, webs(1))
	w.converge(webs(1))
	if p := w.converge(webs(3)); p.Summary.Interrupt > 0 || !strings.Contains(shown(p), "/31: closed -> open") {
		t.Errorf("%s: %+v", shown(p), p.Summary)
	}
	for _, a := range []string{"instance.web[0]", "instance.web[2]"} {
		w.wantFilter(a, "true [] [ingress 112 10.0.0.2/31 ingress 112 10.0.0.4/32]")
	}
	w.converge(joined(tenantSpec("shop", inst("a", "small"))))
	w.wantFilter("shop/instance.a", "true [] [ingress 112 10.0.0.2/31 ingress 112 10.0.0.4/31]")
	w.approve(webs(1), plan.Options{})
	w.run()
	w.wantFilter("instance.web[0]", "true [] [ingress 112 10.0.0.2/32]") // Joining a shared group opens no door.
}

func TestARuleCannotNameAPrivateGroup(t *testing.T) {
	w, _, shop := sharedFleet(t)
	p := w.plan(edit(shop, func(s *spec.Spec) {
		s.SecurityGroups = []spec.SecurityGroup{{Address: "shop/security_group.a", Name: "a",
			Rules: []spec.SecurityRule{{Direction: spec.Ingress, Group: "ci/security_group.b"}}}}
	}), plan.Options{})
	if !strings.Contains(fmt.Sprint(p.Errors), "which no stack shares") {
		t.Errorf("%+v", p.Errors)
	}
}

func TestFiltersAreBounded(t *testing.T) {
	for addresses, want := range map[int]string{
		spec.MaxMemberRules - 1: "", spec.MaxMemberRules: "only 500 rules fit",
		spec.MaxFilterEntries: "the most is 2000",
	} {
		var apart []string
		for i := range addresses {
			apart = append(apart, fmt.Sprintf("10.9.%d.%d", i/100, i%100*2))
		}
		s := guarded(secure(fleetSpec(1, inst("a", "small")), "ingress any group security_group.web"), "", apart...)
		got := messageText(newTestFleet(t, s).plan(s, plan.Options{}).Errors, plan.CodeFilter)
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%d addresses: %q", addresses, got)
		}
	}
}

func TestOlderGuestsGetStrictFiltersFromTheirNetwork(t *testing.T) {
	base, shop := withNICs(onN), tenantSpec("shop", inst("a", "small"))
	shop.Instances[0].Lifecycle.IgnoreChanges = []string{"security_groups", "nic"}
	w := newTestFleet(t, base)
	w.converge(base)
	w.converge(shop)
	for a := range w.st.Instances.All() { // Earlier releases made no strict filters.
		w.alter(a, func(in *state.Instance) { in.NICs[0].Strict = false })
	}
	if p := w.plan(base, plan.Options{}); len(p.Operations) > 0 ||
		!strings.Contains(messageText(p.Warnings, plan.CodeFilter), "3 older guests") {
		t.Errorf("after the upgrade: %q, %+v", subjects(p), p.Warnings)
	}
	base = withNICs(spec.NIC{Network: "network.n", Allow: []string{spec.AllowDHCPServer}})
	base.Networks[0].StrictFilters = true
	wantSubjects(t, w.approve(base, plan.Options{}), "redefine instance.a", "redefine instance.b")
	w.run()
	w.converge(shop)
	w.wantFilter("instance.a", "true [dhcp_server] []")
	w.wantFilter("shop/instance.a", "true [] []")
	if p := w.plan(base, plan.Options{}); messageText(p.Warnings, plan.CodeFilter) != "" {
		t.Errorf("%+v", p.Warnings)
	}
}

func TestATenantServesOnlyWhileItIsTrusted(t *testing.T) {
	base, trusting, shop := withNICs(), withNICs(), tenantSpec("shop", inst("a", "small"))
	trusting.Networks[0].TrustedStacks = []string{"shop"}
	shop.Instances[0].NICs = []spec.NIC{{Network: "network.n", Allow: []string{spec.AllowDHCPServer}}}
	shop.Instances[0].Lifecycle.IgnoreChanges = []string{"security_groups"}
	w := newTestFleet(t, base)
	w.converge(base)
	if p := w.plan(shop, plan.Options{}); len(p.Operations) > 0 ||
		!strings.Contains(fmt.Sprint(p.Errors), "trusted_stacks") {
		t.Errorf("%q, %+v", subjects(p), p.Errors)
	}
	w.converge(trusting)
	w.converge(shop)
	w.wantFilter("shop/instance.a", "true [dhcp_server] []")
	if p := w.approve(base, plan.Options{}); !strings.Contains(messageText(p.Warnings, plan.CodeFilter), "1 older guest") {
		t.Errorf("the owner isn't told that it still serves: %+v", p.Warnings)
	}
	p := Compute(w.st, w.obs, w.st.Time, plan.Options{Unasked: true})
	if shown(p) != "nic0 allow: dhcp_server -> none" || len(p.Errors) > 0 {
		t.Errorf("%s, %+v", shown(p), p.Errors)
	}
	stuck := edit(shop, func(s *spec.Spec) { s.Instances[0].State, s.Instances[0].Locked = spec.Shelved, "mine" })
	if p := w.plan(stuck, plan.Options{}); !strings.Contains(shown(p), "dhcp_server -> none") {
		t.Errorf("a guest that can't be shelved goes on serving: %s", shown(p))
	}
}

func TestAnUnfilteredTenantIsConfinedOnAllNICs(t *testing.T) {
	w := newTestFleet(t, withNICs())
	w.converge(withNICs())
	b := port.Confine(input.New(w.st, w.obs, w.now(), plan.Options{}), &spec.Instance{Address: "shop/instance.a"},
		&state.Instance{NICs: []state.NIC{{Network: "network.n"}, {Network: "network.n"}}})
	if !b.Guards(b.NICs[0]) || !b.Guards(b.NICs[1]) {
		t.Errorf("%+v", b.NICs)
	}
}

func TestATenantsMembersAreBounded(t *testing.T) {
	var adjacent []string
	for i := range 1000 {
		adjacent = append(adjacent, fmt.Sprintf("10.9.%d.%d", i/256, i%256))
	}
	build := &state.Instance{NICs: []state.NIC{{Allowed: strings.Join(adjacent, " ")}}}
	ops := slices.Values([]*state.Operation{{Action: state.Create, Instance: "shop/instance.a", Build: build}})
	for groups, want := range map[int]bool{50: false, 51: true} {
		s := &spec.Spec{Instances: []spec.Instance{{Address: "shop/instance.a"}}}
		in := &s.Instances[0]
		for i := range groups {
			a := spec.Address("shop/security_group.g").Index(i)
			in.SecurityGroups = append(in.SecurityGroups, a)
			s.SecurityGroups = append(s.SecurityGroups,
				spec.SecurityGroup{Address: a, Rules: []spec.SecurityRule{{Direction: spec.Ingress, Group: a}}})
		}
		members := state.State{}.Membership(&state.Desired{Spec: s, Index: spec.NewIndex(s)}, ops)
		if rules, exceeded := members.RulesOf(in); exceeded != want || len(rules) != 6 {
			t.Errorf("%d groups: %q, exceeded: %t", groups, rules, exceeded)
		}
	}
}

func TestAnExistingTagOnABridgeIsAWarning(t *testing.T) {
	tagged := spec.NIC{Network: "network.n", VLAN: 5}
	stated, silent := withNICs(tagged), withNICs(tagged)
	stated.Networks[0].VLANFiltering = true
	stated.Hosts[0].Capabilities = map[string]string{"libvirt_version": "11.3.0"}
	silent.Hosts = stated.Hosts
	w := newTestFleet(t, stated)
	w.converge(stated)
	if p := w.plan(silent, plan.Options{}); len(p.Errors)+len(p.Operations) > 0 ||
		!strings.Contains(fmt.Sprint(p.Warnings), "vlan_filtering = true") {
		t.Errorf("%+v, %+v", p.Errors, p.Warnings)
	}
}
