package planner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestWithheld: a change that awaits approval withholds the changes that depend on it, and no others.
func TestWithheld(t *testing.T) {
	vm := func(label string, change func(*spec.Instance)) spec.Instance {
		in := spec.Instance{
			Address: spec.NewAddress("instance", label), Name: label, Flavor: "flavor.small", Image: "image.debian",
			Host: "host.a",
		}
		if change != nil {
			change(&in)
		}
		return in
	}
	group := func(in *spec.Instance) { in.Group = "server_group.g" }
	ip := func(in *spec.Instance) { in.NICs = []spec.NIC{{Network: "network.lan", FixedIP: "10.0.0.5"}} }
	volume := func(in *spec.Instance) { in.Attach = []spec.Attach{{Volume: "volume.data"}} }
	terminate := plan.Change{Address: "instance.old", Action: plan.ActTerminate}
	create := plan.Change{Address: "instance.new", Action: plan.ActCreate}
	for name, c := range map[string]struct {
		base, proposed []spec.Instance
		flavor         int // vcpus, 1 before
		changes        []plan.Change
		policy         Policy
		want           []spec.Address
	}{
		"alone": {base: []spec.Instance{vm("old", nil)}, proposed: []spec.Instance{vm("new", nil)},
			changes: []plan.Change{terminate, create}, want: []spec.Address{"instance.old"}},
		"nothing needs a word": {proposed: []spec.Instance{vm("new", nil)}, changes: []plan.Change{create}},
		"a group": {base: []spec.Instance{vm("old", group)}, proposed: []spec.Instance{vm("new", group)},
			changes: []plan.Change{terminate, create},
			want:    []spec.Address{"instance.new", "instance.old", "server_group.g"}},
		"an address": {base: []spec.Instance{vm("old", ip)}, proposed: []spec.Instance{vm("new", ip)},
			changes: []plan.Change{terminate, create}, want: []spec.Address{"instance.new", "instance.old"}},
		"a volume": {base: []spec.Instance{vm("old", volume)},
			proposed: []spec.Instance{vm("new", volume)}, changes: []plan.Change{terminate, create},
			want: []spec.Address{"instance.new", "instance.old", "volume.data"}},
		"a name": {base: []spec.Instance{vm("old", nil)},
			proposed: []spec.Instance{vm("new", func(in *spec.Instance) { in.Name = "old" })},
			changes:  []plan.Change{terminate, create}, want: []spec.Address{"instance.new", "instance.old"}},
		"a flavor that changes": {base: []spec.Instance{vm("old", nil)}, proposed: []spec.Instance{vm("new", nil)},
			flavor: 2, changes: []plan.Change{terminate, create},
			want: []spec.Address{"flavor.small", "instance.new", "instance.old"}},
		"above the cap":          {changes: []plan.Change{terminate, {Address: "instance.two", Action: plan.ActTerminate}}},
		"nothing goes by itself": {changes: []plan.Change{terminate}, policy: Policy{Auto: AutoNone}},
	} {
		t.Run(name, func(t *testing.T) {
			base := &spec.Spec{
				Instances: c.base,
				Flavors:   []spec.Flavor{{Address: "flavor.small", VCPUs: 1, Source: spec.Source{Line: 3}}},
			}
			proposed := &spec.Spec{
				Instances: c.proposed, Flavors: []spec.Flavor{
					{Address: "flavor.small", VCPUs: max(c.flavor, 1), Source: spec.Source{Line: 9}},
				},
			}
			if got := Withheld(&plan.Plan{Changes: c.changes, Summary: plan.Summary{Existing: 10}}, c.policy, base,
				proposed); !slices.Equal(got, c.want) {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

// BenchmarkWithheld: the cost must grow linearly with the fleet.
func BenchmarkWithheld(b *testing.B) {
	s := &spec.Spec{}
	for i := range 10_000 {
		s.Instances = append(s.Instances, spec.Instance{
			Address: spec.Address(fmt.Sprintf("instance.web[%d]", i)), Name: fmt.Sprint("web-", i),
			Group: "server_group.g",
		})
	}
	p := &plan.Plan{Changes: []plan.Change{{Address: "instance.web[7]", Action: plan.ActTerminate}}}
	p.Summary.Existing = len(s.Instances)
	for b.Loop() {
		if len(Withheld(p, Policy{}, s, s)) == 0 {
			b.Fatal("nothing is withheld")
		}
	}
}
