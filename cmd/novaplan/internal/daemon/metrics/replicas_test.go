package metrics

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func TestReplicaSeries(t *testing.T) {
	in := attention.Input{Now: time.Unix(1000, 0)}
	in.Rounds = map[string]planner.RoundStatus{"b": {Error: "no space", Full: true, Began: in.Now, Done: 1, Total: 4}}
	in.State.Desired = state.NewDesired(&spec.Spec{Hosts: []spec.Host{{Address: "host.h", Name: "h"}}})
	for uuid, c := range map[string]*state.ReplicaCopy{
		"a": {Host: "host.h", At: time.Unix(910, 0), Disks: []state.ReplicaDisk{{Of: "/root"}}}, "b": nil,
	} {
		a := spec.NewAddress("instance", uuid)
		disks := []state.Disk{{Role: "root", Path: "/root", Format: "qcow2"}}
		in.State.Instances = in.State.Instances.With(string(a), &state.Instance{Address: a, UUID: uuid, Disks: disks})
		in.State.Replicas = in.State.Replicas.With(uuid,
			&state.Replica{UUID: uuid, Instance: a, Host: "host.h", Copy: c})
	}
	names := map[*prometheus.Desc]string{
		descReplicaAge: "age", descReplicaFailing: "fails", descReplicaCopied: "copied",
	}
	var got []string
	collectReplicas(in, func(d *prometheus.Desc, v float64, labels ...string) {
		got = append(got, fmt.Sprint(names[d], labels, v))
	})
	want := []string{
		"age[instance.a h] 90", "fails[instance.a h] 0", "fails[instance.b h] 1", "copied[instance.b h] 0.25",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
