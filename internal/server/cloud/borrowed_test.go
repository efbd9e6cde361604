package cloud

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestNothingOfAnotherTeamPassesForTheFleets(t *testing.T) {
	s := &spec.Spec{
		Quotas: []spec.Quota{{Stack: "red", Limits: map[spec.Resource]int64{spec.QuotaShare: 1}}},
		Images: []spec.Image{
			{Address: "image.a", Name: "debian"},
			{Address: "old/image.b", Name: "debian", Sharing: spec.Shared},
			{Address: "old/image.c", Name: "tools", Sharing: spec.Shared},
			{Address: "red/image.d", Name: "ubuntu", Sharing: spec.Shared},
		},
		Networks:       []spec.Network{{Address: "old/network.n", Name: "lan", Sharing: spec.Shared}},
		SecurityGroups: []spec.SecurityGroup{{Address: "old/security_group.g", Name: "default", Sharing: spec.Shared}},
		Keypairs:       []spec.Keypair{{Address: "red/keypair.k", Name: "ops", Sharing: spec.Shared}},
	}
	v := &View{Tenant: "blue"}
	v.State.Level, v.State.Desired = state.Level, state.NewDesired(s)
	v.State.ClusterID = "11111111-1111-1111-1111-111111111111"
	for i, want := range []string{"debian", "old/debian", "tools", "red/ubuntu"} {
		if a := s.Images[i].Address; v.ImageAt(a).Name != want || v.NameOf(a) != want {
			t.Errorf("%s is called %s and %s, want %s", a, v.ImageAt(a).Name, v.NameOf(a), want)
		}
	}
	if k, err := v.Keypairs().Named("Keypair", "ops", v.Tenant); err == nil {
		t.Errorf("ops is %s", k.Address)
	}
	if groups, err := v.groupsOrDefault(nil); err != nil || len(groups) != 1 || groups[0].Address.Tenant() != v.Tenant {
		t.Errorf("the default groups: %+v, %v", groups, err)
	}
	if in := new(spec.Instance); v.setNICs(&Launch{}, in) == nil {
		t.Errorf("the default NICs: %+v", in.NICs)
	}
}
