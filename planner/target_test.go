package planner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/internal/target"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestTargetSpec checks which parts of a spec a selection of targets includes.
func TestTargetSpec(t *testing.T) {
	// a is pinned to the new host n, which is in the new zone z; b asks for that zone; c can go anywhere.
	proposed := fleetSpec(2, inst("a", "small"), inst("b", "small"), inst("c", "small"))
	proposed.Zones = append(proposed.Zones, spec.Zone{Address: "zone.z", Name: "z"})
	n := proposed.Hosts[0]
	n.Address, n.Name, n.URI, n.Zone = "host.n", "n", "sim://n", "zone.z"
	proposed.Hosts = append(proposed.Hosts, n)
	proposed.Instances[0].Host = "host.n"
	proposed.Instances[1].Zone = "zone.z"
	proposed.Aggregates = []spec.Aggregate{{Address: "aggregate.g", Hosts: []spec.Address{"host.n", "host.h1"}}}

	recorded := edit(proposed, func(s *spec.Spec) {
		s.Zones = slices.DeleteFunc(slices.Clone(s.Zones), func(z spec.Zone) bool { return z.Address == "zone.z" })
		s.Hosts = slices.DeleteFunc(slices.Clone(s.Hosts), func(h spec.Host) bool { return h.Address == "host.n" })
		s.Instances, s.Aggregates = nil, nil
	})
	moved := edit(proposed, func(s *spec.Spec) { // n is there, in the zone of the others
		s.Zones = recorded.Zones
		s.Hosts[2].Zone = s.Hosts[0].Zone
		s.Instances, s.Aggregates = nil, nil
	})
	tests := map[string]struct {
		base            *spec.Spec
		target, exclude []spec.Address
		hosts, others   []spec.Address // others: zones and instances
	}{
		"a host at first": {&spec.Spec{}, nil, []spec.Address{"host.n"},
			[]spec.Address{"host.h1", "host.h2"}, []spec.Address{"zone.z", "instance.b", "instance.c"}},
		"a host later": {recorded, nil, []spec.Address{"host.n"}, []spec.Address{"host.h1", "host.h2"},
			[]spec.Address{"zone.z", "instance.b", "instance.c"}},
		"a zone": {recorded, nil, []spec.Address{"zone.z"}, []spec.Address{"host.h1", "host.h2"},
			[]spec.Address{"instance.c"}},
		"a zone that a host is to get": {moved, nil, []spec.Address{"zone.z"},
			[]spec.Address{"host.h1", "host.h2", "host.n"}, []spec.Address{"instance.a", "instance.c"}},
		"a flavor": {recorded, nil, []spec.Address{"flavor.small"},
			[]spec.Address{"host.h1", "host.h2", "host.n"},
			[]spec.Address{"zone.z", "instance.a", "instance.b", "instance.c"}},
		"a flavor at first": {&spec.Spec{}, nil, []spec.Address{"flavor.small"},
			[]spec.Address{"host.h1", "host.h2", "host.n"}, []spec.Address{"zone.z"}},
		"only a host": {recorded, []spec.Address{"host.n"}, nil,
			[]spec.Address{"host.h1", "host.h2", "host.n"}, []spec.Address{"zone.z"}},
		"only who needs it": {recorded, []spec.Address{"instance.a"}, nil,
			[]spec.Address{"host.h1", "host.h2", "host.n"}, []spec.Address{"zone.z", "instance.a"}},
		"who needs it, without it": {recorded, []spec.Address{"instance.a"}, []spec.Address{"host.n"},
			[]spec.Address{"host.h1", "host.h2"}, nil},
		"only who can go anywhere": {&spec.Spec{}, []spec.Address{"instance.c"}, []spec.Address{"host.n"},
			[]spec.Address{"host.h1", "host.h2"}, []spec.Address{"instance.c"}},
		"what is there is kept": {proposed, nil, []spec.Address{"host.n", "flavor.small", "zone.z"},
			[]spec.Address{"host.h1", "host.h2", "host.n"},
			[]spec.Address{"zone.z", "instance.a", "instance.b", "instance.c"}},
		"an aggregate": {recorded, []spec.Address{"aggregate.g"}, nil,
			[]spec.Address{"host.h1", "host.h2"}, nil},
		"an aggregate and its host": {recorded, []spec.Address{"aggregate.g", "host.n"}, nil,
			[]spec.Address{"host.h1", "host.h2", "host.n"}, []spec.Address{"zone.z"}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := target.Select(tc.base, proposed, tc.target, tc.exclude)
			var hosts, others []spec.Address
			for _, h := range got.Hosts {
				hosts = append(hosts, h.Address)
			}
			for _, z := range got.Zones {
				if z.Address == "zone.z" {
					others = append(others, z.Address)
				}
			}
			for _, i := range got.Instances {
				others = append(others, i.Address)
			}
			if diff := cmp.Diff([][]spec.Address{tc.hosts, tc.others}, [][]spec.Address{hosts, others}); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			for _, h := range got.Hosts {
				if h.Zone != "" && !refs.Declared(got)[h.Zone] {
					t.Errorf("%s names %s, which isn't there", h.Address, h.Zone)
				}
			}
			for _, g := range got.Aggregates {
				for _, h := range g.Hosts {
					if !slices.Contains(hosts, h) {
						t.Errorf("%s names %s, which isn't there", g.Address, h)
					}
				}
			}
		})
	}
}

// TestTargetKeepsSecurityGroups: an instance has the rules of its groups, whatever else was chosen. Without them its
// guest would be cut off.
func TestTargetKeepsSecurityGroups(t *testing.T) {
	plain := fleetSpec(1, inst("a", "small"), inst("b", "small"))
	guarded := edit(plain, func(s *spec.Spec) {
		s.SecurityGroups = []spec.SecurityGroup{{Address: "security_group.web",
			Rules: []spec.SecurityRule{{Direction: spec.Ingress, Protocol: "tcp", FirstPort: 80, LastPort: 80}}}}
		s.Instances[0].SecurityGroups = []spec.Address{"security_group.web"}
	})
	onlyB := func(s *spec.Spec) { s.Instances[1].Flavor = "flavor.two" }
	for name, c := range map[string]struct {
		base, proposed *spec.Spec
		o              plan.Options
		rules          int // expected number of rules on a
	}{
		"a new group comes along":    {plain, guarded, plan.Options{Target: []spec.Address{"instance.a"}}, 1},
		"not excluded":               {plain, guarded, plan.Options{Exclude: []spec.Address{"instance.b"}}, 1},
		"excluded with who needs it": {plain, guarded, plan.Options{Exclude: []spec.Address{"security_group.web"}}, 0},
		"another instance": {guarded, edit(guarded, onlyB), plan.Options{Target: []spec.Address{"instance.b"}},
			1},
		"removed, but not from a": {guarded, edit(plain, onlyB), plan.Options{Exclude: []spec.Address{"instance.a"}},
			1},
		"removed without who it is with": {guarded, plain, plan.Options{Target: []spec.Address{"security_group.web"}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.base)
			w.converge(c.base)
			w.approve(c.proposed, c.o)
			w.run()
			in, _ := w.st.Instances.Get("instance.a")
			if in.Security == nil && c.rules == 0 {
				return
			}
			if in.Security == nil || len(in.Security.Rules) != c.rules || in.Security.Closed != (c.rules > 0) {
				t.Errorf("its rules are %+v, want %d", in.Security, c.rules)
			}
		})
	}
}

// TestTargetWithRenames: a renamed instance can be targeted or excluded by either name, and is neither terminated nor
// duplicated.
func TestTargetWithRenames(t *testing.T) {
	was := fleetSpec(2, append(many("web", "small", 2), inst("other", "small"))...)
	was.Networks = []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0"}}
	for i := range was.Instances {
		was.Instances[i].NICs = []spec.NIC{{Network: "network.lan"}}
	}
	blocks := edit(was, func(s *spec.Spec) {
		for i := range s.Instances[:2] {
			in := &s.Instances[i]
			in.Address = spec.NewAddress("instance", "api").Index(i)
			in.Metadata = map[string]string{"changed": "too"}
		}
		s.Moved = []spec.Moved{{From: "instance.web", To: "instance.api"}}
	})
	network := edit(was, func(s *spec.Spec) {
		s.Networks[0].Address = "network.home"
		s.Instances = slices.Clone(s.Instances)
		for i := range s.Instances {
			s.Instances[i].NICs = []spec.NIC{{Network: "network.home"}}
		}
		s.Moved = []spec.Moved{{From: "network.lan", To: "network.home"}}
	})
	counted := edit(was, func(s *spec.Spec) {
		more := many("other", "small", 2)
		for i := range more {
			more[i].NICs, more[i].Metadata = []spec.NIC{{Network: "network.lan"}}, map[string]string{"n": fmt.Sprint(i)}
		}
		s.Instances = append(s.Instances[:2:2], more...)
	})
	for name, next := range map[string]*spec.Spec{"block": blocks, "network": network, "count": counted} {
		for _, a := range []spec.Address{
			"instance.web", "instance.api", "instance.web[0]", "instance.api[1]", "instance.other", "instance.other[0]",
			"network.lan", "network.home",
		} {
			for _, o := range []plan.Options{{Target: []spec.Address{a}}, {Exclude: []spec.Address{a}}} {
				w := newTestFleet(t, was)
				w.converge(was)
				p := w.plan(next, o)
				created := 0
				for _, ch := range p.Changes {
					if ch.Action == plan.ActCreate && ch.Address != "instance.other[1]" {
						created++
					}
				}
				if p.Summary.Terminate > 0 || created > 0 || p.Blocked() != nil {
					t.Errorf("%s, target %v, exclude %v: %+v\n%+v", name, o.Target, o.Exclude, p.Changes, p.Errors)
				}
			}
		}
	}
}

// TestExcludedKeepsWhatItNeeds: blocks removed from the files stay in force while an excluded object refers to them.
func TestExcludedKeepsWhatItNeeds(t *testing.T) {
	db := inst("db", "tiny")
	db.Image, db.Pool, db.Zone, db.Group, db.Keypair, db.RescueImage = "image.old", "pool.old", "zone.old",
		"server_group.old", "keypair.old", "image.rescue"
	db.NICs, db.SecurityGroups, db.Attach = []spec.NIC{{Network: "network.old"}}, []spec.Address{"security_group.old"},
		[]spec.Attach{{Volume: "volume.old"}}
	with := fleetSpec(1, db)
	with.Flavors = append(with.Flavors, spec.Flavor{Address: "flavor.tiny"})
	with.Images = append(with.Images, spec.Image{Address: "image.old"}, spec.Image{Address: "image.rescue"})
	with.Pools = append(with.Pools, spec.Pool{Address: "pool.old"}, spec.Pool{Address: "pool.volumes"})
	with.Zones = append(with.Zones, spec.Zone{Address: "zone.old"})
	with.Groups = append(with.Groups, spec.ServerGroup{Address: "server_group.old"})
	with.Keypairs = append(with.Keypairs, spec.Keypair{Address: "keypair.old"})
	with.Networks = append(with.Networks, spec.Network{Address: "network.old"})
	with.SecurityGroups = append(with.SecurityGroups, spec.SecurityGroup{Address: "security_group.old"})
	with.Volumes = append(with.Volumes, spec.Volume{Address: "volume.old", Pool: "pool.volumes"})
	got := refs.Declared(target.Select(with, fleetSpec(1), nil, []spec.Address{"instance.db"}))
	for _, a := range append(refs.Of(&db), "pool.volumes") {
		if a != "" && !got[a] {
			t.Errorf("%s is gone", a)
		}
	}
}
