package scope_test

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestATenantSeesItsReplicaButNoHostsAddress(t *testing.T) {
	const uri = "qemu+ssh://root@10.9.8.7/system"
	var st state.State
	at, desired := time.Unix(1000, 0), &spec.Spec{Hosts: []spec.Host{
		{Address: "host.old", Name: "old", URI: "sim://old"}, {Address: "host.new", Name: "new", URI: uri},
	}}
	for _, a := range []spec.Address{"shop/instance.web", "instance.db"} {
		uuid := string(a)
		st.Instances = st.Instances.With(uuid, &state.Instance{
			Address: a, UUID: uuid, Disks: []state.Disk{{Role: "root", Path: "/root", Format: "qcow2"}},
		})
		st.Replicas = st.Replicas.With(uuid, &state.Replica{UUID: uuid, Instance: a, Host: "host.new",
			Copy: &state.ReplicaCopy{Host: "host.old", At: at, Disks: []state.ReplicaDisk{{Of: "/root"}}}})
	}
	st.Desired = state.NewDesired(desired)
	s := status.Build(st, desired, &observed.Fleet{}, status.Options{Rounds: map[string]planner.RoundStatus{
		"shop/instance.web": {Error: "no route to " + uri, Began: at, Full: true, Done: 1, Total: 2},
	}})
	scope.Scope{Tenant: "shop", Selected: true, Confined: true}.Status(st, s)
	if len(s.Instances) != 1 {
		t.Fatalf("it sees %+v", s.Instances)
	}
	r := s.Instances[0].Replica
	if r.HostName != "old" || r.MovingTo != "new" || !r.At.Equal(at) || r.FullCopy.Total != 2 ||
		!strings.HasPrefix(r.Error, "no route") || strings.Contains(r.Error, "10.9.8.7") {
		t.Errorf("it sees %+v", r)
	}
}
