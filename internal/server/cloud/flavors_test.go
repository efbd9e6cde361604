package cloud

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestDerivedFlavorsAreShownButNotListed(t *testing.T) {
	size := spec.Flavor{VCPUs: 2, RAM: 2048}
	own, other := size.Derive("blue"), size.Derive("red")
	v := &View{Tenant: "blue"}
	v.Caller.Tenant = "blue"
	v.State.Level, v.State.ClusterID = state.Level, "11111111-1111-1111-1111-111111111111"
	v.State.Desired = state.NewDesired(&spec.Spec{
		Flavors: []spec.Flavor{{Address: "flavor.small", Name: "small"}, own, other},
	})
	if listed := v.AllFlavors(); len(listed) != 1 {
		t.Errorf("the list has %+v", listed)
	}
	if f, err := v.Flavor(v.IDOf(own.Address)); err != nil || f.Name != "2vcpu+2GiB" {
		t.Errorf("the flavor of the project's server is %+v, %v", f, err)
	}
	if _, err := v.Flavor(v.IDOf(other.Address)); err == nil {
		t.Error("another project's size can be read")
	}
}
