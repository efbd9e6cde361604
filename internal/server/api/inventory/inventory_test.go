package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func guest(n int, address, name string) wire.Instance {
	return wire.Instance{
		Address: address, Name: name, UUID: fmt.Sprintf("%08d-0000", n), Host: "host.a", HostName: "a",
		State: "running", Wanted: "running",
	}
}

func TestAliasesAreUniqueWords(t *testing.T) {
	s, want := &wire.Status{}, []string(nil)
	for n, c := range [][3]string{
		{"instance.a", "web", "web"},
		{"shop/instance.a", "web", "web.shop"},
		{"shop/instance.b", "twin", "twin-00000002.shop"},
		{"shop/instance.c", "Twin", "Twin-00000003-0000.shop"},
		{"shop/instance.d", "twin-00000003", "twin-00000003.shop"},
		{"instance.b", "* !x\n  ProxyCommand y", "x---ProxyCommand-y"},
		{"instance.c", "web[0:9]", "web-0-9"},
		{"instance.d", "10.0.0.1", "10.0.0.1-00000007"},
		{"instance.e", "all", "all-00000008"},
		{"instance.f", "?", "00000009"},
	} {
		s.Instances, want = append(s.Instances, guest(n, c[0], c[1])), append(want, c[2])
	}
	for n, g := range List(s, &Filter{}, "") {
		if g.Alias != want[n] {
			t.Errorf("%q is %q, want %q", s.Instances[n].Name, g.Alias, want[n])
		}
	}
	if one := List(s, &Filter{Guests: []string{"shop/instance.b"}}, ""); len(one) != 1 || one[0].Alias != want[2] {
		t.Errorf("a filter changes the alias: %v", one)
	}
}

func TestTargets(t *testing.T) {
	two, seen, unknown, crashed, planned := guest(1, "instance.a", "two"), guest(2, "instance.b", "seen"),
		guest(3, "instance.c", "unknown"), guest(4, "instance.d", "crashed"), guest(5, "instance.e", "planned")
	two.NICs = []wire.NIC{{Network: "network.lan", IP: "10.0.0.1", MAC: "a"}, {Network: "network.ops", IPv6: "fd00::1"}}
	two.GuestAddresses = []wire.GuestAddress{{IP: "10.9.9.9", MAC: "a"}}
	seen.NICs = []wire.NIC{{Network: "network.lan", MAC: "b"}}
	seen.GuestAddresses = []wire.GuestAddress{{IP: "127.0.0.1", MAC: "b"}, {IP: "10.0.0.2", MAC: "B"}}
	crashed.State, planned.UUID = "crashed", ""
	s := &wire.Status{Instances: []wire.Instance{two, seen, unknown, crashed, planned}}
	for network, want := range map[string]string{
		"": "10.0.0.1:80 10.0.0.2:80 unknown:80 crashed:80", "ops": "[fd00::1]:80",
	} {
		var targets []string
		for _, group := range Prometheus(List(s, &Filter{Networks: strings.Fields(network)}, ""), 80) {
			targets = append(targets, group.Targets...)
		}
		if got := strings.Join(targets, " "); got != want {
			t.Errorf("on %q: %s, want %s", network, got, want)
		}
	}
}

func TestModuleFilterKeepsNeighboursApart(t *testing.T) {
	s := &wire.Status{Instances: []wire.Instance{
		guest(1, `module.team["a"].instance.vm`, "a"), guest(2, `module.team["b"].module.db.instance.vm`, "b"),
		guest(3, "module.teams.instance.vm", "c"), guest(4, "instance.team", "d"),
	}}
	for pattern, want := range map[string]string{
		"team": "ab", "module.team": "ab", `team["a"]`: "a", `module.team["b"].module.db`: "b", "team*": "abc",
		"!team": "cd", "!*": "d",
	} {
		got := ""
		for _, in := range (&Filter{Modules: []string{pattern}}).Select(s) {
			got += in.Name
		}
		if got != want {
			t.Errorf("%s selects %q, want %q", pattern, got, want)
		}
	}
}

func TestTenantsStayOutOfOthersNamesAndGroups(t *testing.T) {
	s := &wire.Status{Instances: []wire.Instance{
		guest(1, "shop/instance.db", "db"), guest(2, "instance.db", "db.shop"), guest(3, "team-a/instance.db", "db"),
		guest(4, "team_a/instance.db", "db"), guest(5, "Team-A/instance.db", "db"),
		guest(6, "shop__label_role_web/instance.db", "db"),
	}}
	for i := range s.Instances {
		s.Instances[i].Metadata = map[string]string{"role": "web"}
	}
	guests, aliases := List(s, &Filter{}, ""), map[string]bool{}
	for _, g := range guests {
		aliases[strings.ToLower(g.Alias)] = true
	}
	if len(aliases) != len(guests) || guests[1].Alias != "db.shop" || guests[2].Alias != "db.team-a" {
		t.Errorf("aliases %v", aliases)
	}
	groups := membersOfGroups(guests)
	for group, members := range groups {
		if len(members) != 1 {
			t.Errorf("%s has guests of several stacks: %v", group, members)
		}
	}
	for group, want := range map[string]string{
		"label_role_web": "db.shop", "stack_shop__label_role_web": "db-00000001.shop", "stack_team_a": "db.team-a",
	} {
		if got := strings.Join(groups[group], " "); got != want {
			t.Errorf("%s has %q, want %q", group, got, want)
		}
	}
}
