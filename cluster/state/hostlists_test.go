package state

import (
	"maps"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// specWithHostList returns a list of hosts, each with a name and the machine that its URI leads to: "kvm1 a".
func specWithHostList(hosts ...[2]string) *spec.Spec {
	s := &spec.Spec{}
	for i, h := range hosts {
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.Address("host.kvm").Index(i), Name: h[0], URI: "sim://" + h[1],
		})
	}
	return s
}

// TestHostNames edits a list of three hosts, and checks which entries follow their machine and which are identified by
// name from then on.
func TestHostNames(t *testing.T) {
	a, b, c := [2]string{"kvm1", "a"}, [2]string{"kvm2", "b"}, [2]string{"kvm3", "c"}
	for name, test := range map[string]struct {
		was, is *spec.Spec
		want    map[spec.Address]spec.Address
	}{
		"as it was":           {specWithHostList(a, b, c), specWithHostList(a, b, c), nil},
		"the last one leaves": {specWithHostList(a, b, c), specWithHostList(a, b), nil},
		"one leaves": {specWithHostList(a, b, c), specWithHostList(a, c),
			map[spec.Address]spec.Address{"host.kvm[2]": "host.kvm[1]", "host.kvm[1]": `host.kvm["kvm2"]`}},
		"the first one leaves": {specWithHostList(a, b), specWithHostList(b),
			map[spec.Address]spec.Address{"host.kvm[1]": "host.kvm[0]", "host.kvm[0]": `host.kvm["kvm1"]`}},
		"one more in front": {specWithHostList(a, b), specWithHostList(c, a, b),
			map[spec.Address]spec.Address{"host.kvm[0]": "host.kvm[1]", "host.kvm[1]": "host.kvm[2]"}},
		"sorted": {specWithHostList(b, a), specWithHostList(a, b),
			map[spec.Address]spec.Address{"host.kvm[0]": "host.kvm[1]", "host.kvm[1]": "host.kvm[0]"}},
		"another in its place": {specWithHostList(a, b), specWithHostList(a, c),
			map[spec.Address]spec.Address{"host.kvm[1]": `host.kvm["kvm2"]`}},
		"renamed":           {specWithHostList(a, b), specWithHostList(a, [2]string{"node2", "b"}), nil},
		"reached otherwise": {specWithHostList(a, b), specWithHostList(a, [2]string{"kvm2", "b.example.org"}), nil},
		"addresses exchanged": {specWithHostList([2]string{"ann", "a"}, [2]string{"bob", "b"}),
			specWithHostList([2]string{"ann", "b"}, [2]string{"bob", "a"}), nil},
		"names only count": {specWithHostList([2]string{"kvm-00", "a"}, [2]string{"kvm-01", "b"},
			[2]string{"kvm-02", "c"}),
			specWithHostList([2]string{"kvm-00", "a"}, [2]string{"kvm-01", "c"}),
			map[spec.Address]spec.Address{"host.kvm[2]": "host.kvm[1]", "host.kvm[1]": `host.kvm["kvm-01"]`}},
	} {
		st := State{Level: levelContent, Desired: NewDesired(test.was)}
		if got := st.HostNames(test.is); !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
		st.Level = levelFirst
		if len(st.HostNames(test.is)) > 0 {
			t.Errorf("%s: a member of an older version would keep its names", name)
		}
	}
}
