package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestATenantGetsNeitherGatewayNorVirtualAddressOfAnotherStack(t *testing.T) {
	base := withNICs(spec.NIC{Network: "network.n", AllowedAddresses: []string{"10.0.0.50", "10.0.1.0/24"}})
	w := newTestFleet(t, base)
	w.converge(base)
	for ip, says := range map[string]string{
		"10.0.0.1": "the gateway's address", "10.0.0.50": "a virtual address", "10.0.1.77": "a virtual address",
	} {
		shop := tenantSpec("shop", inst("web", "small"))
		shop.Instances[0].NICs = []spec.NIC{{Network: "network.n", FixedIP: ip}}
		w.wantNoAddress(t, shop, says)
	}
}

func TestOneGuestIsTheGateway(t *testing.T) {
	s := withNICs(spec.NIC{Network: "network.n", FixedIP: "10.0.0.1", PortSecurity: spec.PortSecurityOff})
	w := newTestFleet(t, s)
	w.converge(s)
	w.wantNoAddress(t, edit(s, func(s *spec.Spec) {
		s.Instances = append(s.Instances, inst("z", "small"))
		s.Instances[1].NICs = s.Instances[0].NICs
	}), "10.0.0.1 belongs to instance.a")
}

func TestAGroupHasTheSubnetsOfItsMembersButNotAllAddresses(t *testing.T) {
	build := &state.Instance{NICs: []state.NIC{
		{IP: "10.0.0.9", Allowed: "0.0.0.0/0 10.9.1.0/24 10.9.0.7 10.9.0.0/24 10.9.1.128/25 10.0.0.8/32 ::/0"},
	}}
	const group = "security_group.g"
	s := &spec.Spec{
		Instances: []spec.Instance{{Address: "instance.a", SecurityGroups: []spec.Address{group}}},
		SecurityGroups: []spec.SecurityGroup{
			{Address: group, Rules: []spec.SecurityRule{{Direction: spec.Ingress, Group: group}}},
		},
	}
	members := state.State{}.Membership(&state.Desired{Spec: s, Index: spec.NewIndex(s)},
		slices.Values([]*state.Operation{{Action: state.Create, Instance: "instance.a", Build: build}}))
	want := []string{"ingress any 10.0.0.8/31", "ingress any 10.9.0.0/23"}
	if rules, _ := members.RulesOf(&s.Instances[0]); !slices.Equal(rules, want) {
		t.Errorf("the rules are %q", rules)
	}
}
