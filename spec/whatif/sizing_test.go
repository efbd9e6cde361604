package whatif_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

const more = "flavor \"l\" {\nvcpus = 4\nram = 4096\nswap = 64\nmax_vcpus = 6\n}\nnetwork \"lan\" { bridge = \"br0\" }\n" +
	"pool \"p\" { path = \"/p\" }\n"

// hasSameGuests compares the instances of two specs, and the flavors that those have.
func hasSameGuests(t *testing.T, text string, written, estimated *spec.Spec) {
	t.Helper()
	flavors := func(s *spec.Spec) (all []*spec.Flavor) {
		for _, in := range s.Instances {
			all = append(all, spec.NewIndex(s).Flavors[in.Flavor])
		}
		return all
	}
	if diff := cmp.Diff([]any{written.Instances, flavors(written)}, []any{estimated.Instances, flavors(estimated)},
		cmpopts.EquateEmpty(), cmpopts.IgnoreTypes(spec.Source{}), cmp.AllowUnexported(spec.Secret{})); diff != "" {
		t.Errorf("%s (-written +estimated):\n%s", text, diff)
	}
}

func TestResizeMatchesItsEdit(t *testing.T) {
	const block = more + "instance \"web\" {\nimage = image.i\n"
	for _, c := range []struct {
		kept, replaced string
		address        spec.Address
		size           whatif.Size
	}{
		{"", "flavor = flavor.s", "instance.web", whatif.Size{Flavor: "flavor.l"}},
		{"flavor = flavor.l\n", "", "instance.web", whatif.Size{VCPUs: 8}},
		{"vcpus = 1\n", "ram = 512", "instance.web", whatif.Size{RAM: 1536, Disk: 10240}},
		{"count = 3\n", "flavor = flavor.s", "instance.web[1]", whatif.Size{Flavor: "flavor.l"}},
		{"count = 3\nflavor = flavor.l\n", "", "instance.web[1]", whatif.Size{VCPUs: 5, RAM: 8192}},
		{"count = 3\nflavor = flavor.l\n", "vcpus = count.index == 0 ? 2 : null", "instance.web[1]", whatif.Size{VCPUs: 5}},
		{"count = 3\nram = 512\n", "vcpus = count.index + 1", "instance.web[1]", whatif.Size{VCPUs: 7}},
		{"for_each = toset([\"a\", \"b\"])\nvcpus = 1\n", "ram = 512", `instance.web["b"]`, whatif.Size{RAM: 2048}},
	} {
		out, err := whatif.EstimateSize(load(t, block+c.kept, c.replaced), &spec.Spec{}, c.address, c.size)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		hasSameGuests(t, out.Edits[0].Text, load(t, block+c.kept, out.Edits[0].Text), out.Spec)
	}
}

func TestNewInstanceMatchesItsBlock(t *testing.T) {
	before := load(t, more+web, "")
	for _, n := range []whatif.NewInstance{
		{Address: "instance.new-1", Size: whatif.Size{Flavor: "flavor.l"}, Image: "image.i"},
		{Address: "instance.own", Size: whatif.Size{VCPUs: 2, RAM: 2048, Disk: 20480}, Image: "image.i",
			Network: "network.lan", Pool: "pool.p"},
	} {
		out, err := whatif.EstimateNew(before, &spec.Spec{}, n)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.TrimSuffix(out.Edits[0].Text, "}\n")
		hasSameGuests(t, text, load(t, more+web+"}\n", text), out.Spec)
	}
	for problem, n := range map[string]whatif.NewInstance{
		"already":          {Address: "instance.web", Size: whatif.Size{Flavor: "flavor.s"}, Image: "image.i"},
		"a name has":       {Address: "instance.a[0]", Size: whatif.Size{Flavor: "flavor.s"}, Image: "image.i"},
		"vCPUs and memory": {Address: "instance.a", Size: whatif.Size{VCPUs: 1}, Image: "image.i"},
		"not in the spec":  {Address: "instance.a", Size: whatif.Size{Flavor: "flavor.s"}, Image: "other/image.i"},
	} {
		if _, err := whatif.EstimateNew(before, &spec.Spec{}, n); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("%+v: %v", n, err)
		}
	}
}

func TestResizeInAModuleReachesAllItsInstances(t *testing.T) {
	s := load(t, more+web, "")
	block, other := s.Instances[0], s.Instances[0]
	other.Source.Line++
	s.Instances = []spec.Instance{block, block, other}
	for i, a := range []spec.Address{"module.a.instance.web", "module.b.instance.web", "module.a.instance.db"} {
		s.Instances[i].Address = a
	}
	out, err := whatif.EstimateSize(s, &spec.Spec{}, "module.a.instance.web", whatif.Size{Flavor: "flavor.l"})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []spec.Address{"flavor.l", "flavor.l", other.Flavor} {
		if in := out.Spec.Instances[i]; in.Flavor != want {
			t.Errorf("%s has %s, want %s", in.Address, in.Flavor, want)
		}
	}
}
