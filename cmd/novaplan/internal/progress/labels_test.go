package progress

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestFailures(t *testing.T) {
	w := NewLabels(&wire.Plan{Hosts: []wire.PlanHost{{Address: "host.a", Name: "a"}, {Address: "host.b", Name: "b"}}})
	got := w.Failures([]wire.Operation{
		{Instance: "instance.web[0]", Action: "create", To: "host.a", Error: "image unusable"},
		{Instance: "instance.db", Action: "stop", From: "host.b", Error: "image unusable"},
		{Instance: "instance.web[1]", Action: "create", To: "host.b", Error: "image unusable"},
		{Instance: "instance.web[2]", Action: "create", To: "host.b", Error: "host b: no answer"},
	})
	want := []string{
		"instance.web[0]: create on a: image unusable (and 1 more like it)",
		"instance.db: stop on b: image unusable",
		"instance.web[2]: create on b: host b: no answer",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
