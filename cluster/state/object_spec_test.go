package state

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func TestSpecOfObjectsHasTheOldestFirst(t *testing.T) {
	var st State
	put := func(a spec.Address, second int64, dormant bool, near ...spec.Address) {
		st.Objects = st.Objects.With(string(a), &Object{
			Address: a, Created: time.Unix(second, 0), Dormant: dormant,
			Block: Block{Instance: &spec.Instance{Address: a, SameHost: near}},
		})
	}
	put("shop/instance.a", 3, false, "shop/instance.b", "shop/instance.e")
	put("shop/instance.b", 1, true)
	want := []spec.Address{"other/instance.x", "shop/instance.e"}
	put(want[1], 1, false)
	for _, label := range "fghijklmnopqrstuvwxyz" { // So many that a sort doesn't keep their order by chance.
		want = append(want, spec.Address("shop/instance."+string(label)))
		put(want[len(want)-1], 2, false)
	}
	want = append(want, "shop/instance.a")

	before := &spec.Spec{Instances: []spec.Instance{{Address: want[0]}, {Address: "shop/instance.old"}}}
	whole, part := st.withObjects(before, "shop")
	var got []spec.Address
	for _, in := range whole.Instances {
		got = append(got, in.Address)
	}
	if !slices.Equal(got, want) || len(part.Instances) != len(want)-1 {
		t.Fatalf("got %v with %d of the stack, want %v", got, len(part.Instances), want)
	}
	for _, s := range []*spec.Spec{whole, part} {
		if near := s.Instances[len(s.Instances)-1].SameHost; !slices.Equal(near, want[1:2]) {
			t.Errorf("the hint names %v", near)
		}
	}
	if o, _ := st.Objects.Get("shop/instance.a"); o.Block.Instance.SameHost[0] != "shop/instance.b" {
		t.Errorf("the object's own hint has become %v", o.Block.Instance.SameHost)
	}
}
