package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestUpdateScopes(t *testing.T) {
	two, three := &spec.Update{MaxParallel: 2}, &spec.Update{MaxParallel: 3}
	type row struct {
		address, group spec.Address
		update         *spec.Update
		scope          spec.Address
		limit          int
	}
	rows := []row{
		{"instance.web[0]", "", two, "instance.web", 2},
		{`module.app["a"].instance.vm`, "", three, "module.app.instance.vm", 2},
		{`module.app["b"].instance.vm`, "", two, "module.app.instance.vm", 2},
		{"module.other.instance.vm", "", nil, "module.other.instance.vm", 1},
		{"instance.lb1", "server_group.lb", two, "server_group.lb", 1},
		{"instance.lb2", "server_group.lb", nil, "server_group.lb", 1},
		// A block in two groups keeps its own limit, and so joins them.
		{"instance.db[0]", "server_group.even", two, "server_group.even", 2},
		{"instance.db[1]", "server_group.odd", two, "server_group.even", 2},
		{"instance.cache[0]", "server_group.own", nil, "server_group.own", 3},
		{"instance.near", "server_group.near", nil, "instance.near", 1},
		{"shop/instance.lb", "server_group.lb", nil, "shop/instance.lb", 1},
	}
	s := &spec.Spec{Groups: []spec.ServerGroup{
		{Address: "server_group.lb", Policy: spec.AntiAffinity},
		{Address: "server_group.even", Policy: spec.SoftAntiAffinity},
		{Address: "server_group.odd", Policy: spec.AntiAffinity},
		{Address: "server_group.own", Policy: spec.AntiAffinity, Update: three},
		{Address: "server_group.near", Policy: spec.Affinity},
	}}
	for _, r := range rows {
		s.Instances = append(s.Instances, spec.Instance{Address: r.address, Group: r.group, Update: r.update})
	}
	st := State{Level: Level, Desired: NewDesired(s)}
	older := State{Level: levelTeams, Desired: st.Desired}
	for i, r := range rows {
		if scope := st.UpdateScope(&s.Instances[i]); scope != r.scope || st.UpdateLimit(scope) != r.limit {
			t.Errorf("%s: %d of %s, want %d of %s", r.address, st.UpdateLimit(scope), scope, r.limit, r.scope)
		}
		if scope := older.UpdateScope(&s.Instances[i]); scope != r.address.Block() && r.group != "server_group.own" {
			t.Errorf("%s: an older record has the scope %s", r.address, scope)
		}
	}
}

func TestCheckAddress(t *testing.T) {
	st := State{Level: Level, Desired: NewDesired(&spec.Spec{Quotas: []spec.Quota{
		{Stack: "trusted", Limits: map[spec.Resource]int64{spec.QuotaNetworkChecks: 1}},
	}})}
	nics := []NIC{{Name: "dhcp"}, {Name: "front", IP: "10.0.0.5"}, {Name: "back", IPv6: "fd00::5"}}
	for _, c := range []struct {
		address spec.Address
		nics    []NIC
		ready   spec.Ready
		want    string
	}{
		{"instance.a", nics, spec.Ready{HTTP: "/"}, "10.0.0.5:80"},
		{"instance.a", nics, spec.Ready{Port: 22, NIC: "back"}, "[fd00::5]:22"},
		{"instance.a", nics, spec.Ready{Port: 22, NIC: "dhcp"}, ""},
		{"trusted/instance.a", nics, spec.Ready{Port: 22}, "10.0.0.5:22"},
		{"shop/instance.a", nics, spec.Ready{Port: 22}, ""},
		{"instance.a", []NIC{{IP: "127.0.0.2"}}, spec.Ready{Port: 22}, ""},
		{"instance.a", []NIC{{IP: "169.254.1.2"}}, spec.Ready{Port: 22}, ""},
		{"instance.a", []NIC{{IPv6: "::ffff:127.0.0.2"}}, spec.Ready{Port: 22}, ""},
	} {
		to, lack := st.CheckAddress(&Instance{Address: c.address, NICs: c.nics}, &c.ready)
		if to.IsValid() == (lack != "") || to.IsValid() != (c.want != "") || to.IsValid() && to.String() != c.want {
			t.Errorf("%s %+v: %v, %q; want %q", c.address, c.ready, to, lack, c.want)
		}
	}
}
