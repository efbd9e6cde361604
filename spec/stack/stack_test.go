package stack_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// partWithEverything has one element in each list of blocks that a tenant may have, found by reflection so that a new
// kind of block can't be forgotten.
func partWithEverything(tenant string) *spec.Spec {
	s := &spec.Spec{Fleet: "f", Stack: tenant, Tenant: tenant != ""}
	for field, list := range reflect.ValueOf(s).Elem().Fields() {
		hostStackOnly := slices.Contains(
			[]string{"Zones", "Hosts", "Aggregates", "Pools", "Quotas", "Buckets", "BackupKeys"}, field.Name)
		if list.Kind() != reflect.Slice || hostStackOnly && tenant != "" {
			continue
		}
		list.Set(reflect.MakeSlice(list.Type(), 1, 1))
		for _, name := range []string{"Address", "From", "To"} {
			if f := list.Index(0).FieldByName(name); f.IsValid() {
				f.SetString(string(spec.NewAddress(strings.ToLower(field.Name), "x").In(tenant)))
			}
		}
	}
	return s
}

func TestWholeIsTheSameInAnyOrder(t *testing.T) {
	parts := []*spec.Spec{partWithEverything(""), partWithEverything("a"), partWithEverything("b")}
	want := stack.Merge(parts)
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {0, 2, 1, 2, 0, 1}} {
		var whole *spec.Spec
		for _, i := range order {
			whole = stack.Replace(whole, parts[i])
		}
		if !reflect.DeepEqual(whole, want) {
			t.Errorf("%v: got %+v, want %+v", order, whole, want)
		}
	}
	for _, part := range parts {
		if got := stack.Part(want, part.TenantName()); !reflect.DeepEqual(got, part) {
			t.Errorf("got %+v, want %+v", got, part)
		}
	}
}

func TestCatalog(t *testing.T) {
	c := stack.Catalog(&spec.Spec{
		Hosts: []spec.Host{{Address: "host.a", URI: "qemu+ssh://root@a/system", Fence: &spec.Fence{Agent: "ipmi"}}},
		Flavors: []spec.Flavor{
			{Address: "flavor.small"}, {Address: "flavor.secret", Sharing: spec.Private},
			{Address: "ci/flavor.own"}, {Address: "ci/flavor.big", Sharing: spec.Shared},
			{Address: "ci/flavor.small", Sharing: spec.Shared},
		},
		Images:    []spec.Image{{Address: "image.i", Location: "https://me:password@example.org/i"}},
		Instances: []spec.Instance{{Address: "instance.db"}},
	})
	var got []spec.Address
	for head := range c.Heads() {
		got = append(got, head.Address)
	}
	if want := []spec.Address{"host.a", "flavor.small", "ci/flavor.big", "image.i"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if h := c.Hosts[0]; h.URI != "" || h.Fence != nil || strings.Contains(c.Images[0].Location, "password") {
		t.Errorf("%+v, %+v", h, c.Images[0])
	}
}

func TestTenantsShareUnderFreeNamesAndLearnOnlyWhichStackUsesThem(t *testing.T) {
	sharing := func(tenant string) *spec.Spec {
		return &spec.Spec{Stack: tenant, Tenant: true, Flavors: []spec.Flavor{
			{Address: spec.Address("flavor.big").In(tenant), Sharing: spec.Shared},
		}}
	}
	whole := stack.Merge([]*spec.Spec{{
		Stack: "base", Hosts: []spec.Host{{Address: "host.a"}},
		Instances: []spec.Instance{{Address: "instance.secret", Flavor: "ci/flavor.big"}},
	}, sharing("ci")})
	for want, part := range map[string]*spec.Spec{
		"shop/flavor.big can't be shared: stack ci shares a flavor.big": sharing("shop"),
		"ci/flavor.big can't go: it is used by stack base":              {Stack: "ci", Tenant: true},
		"the fleet has a stack base already":                            {Stack: "base", Tenant: true},
	} {
		if got := stack.CheckChange(whole, part, nil); len(got) != 1 || got[0].Summary != want {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestReplaceWithInstancesIsReplace(t *testing.T) {
	fleet := stack.Merge([]*spec.Spec{partWithEverything(""), partWithEverything("b"), partWithEverything("d")})
	for _, before := range []*spec.Spec{{}, fleet} {
		for _, tenant := range []string{"a", "b", "c", "d", "e"} {
			for n := range 3 {
				rest, want := partWithEverything(tenant), partWithEverything(tenant)
				rest.Instances, want.Instances = nil, nil
				var instances []*spec.Instance
				for i := range n {
					in := spec.Instance{Address: spec.Address("instance.new").Index(i).In(tenant)}
					instances, want.Instances = append(instances, &in), append(want.Instances, in)
				}
				whole, part := stack.ReplaceWithInstances(before, rest, instances)
				_ = append(part.Instances, spec.Instance{}) // It must not overwrite the next tenant's.
				if !reflect.DeepEqual(part, want) || !reflect.DeepEqual(whole, stack.Replace(before, want)) {
					t.Errorf("%d instances of %s: got %+v in %+v", n, tenant, part, whole)
				}
			}
		}
	}
}
