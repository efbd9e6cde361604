package render

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestNoOperatorCanFenceWithoutAMajority(t *testing.T) {
	c := &wire.Capacity{
		Warnings: []wire.Message{{Code: plan.CodeMajority, Address: "host.a"}},
		Failover: []wire.Failover{
			{Host: "host.a", Name: "a", Total: 3, Back: 3, Obstacles: []string{"no majority"}},
			{Host: "host.b", Name: "b", Total: 2, Back: 2, Obstacles: []string{"no fence device"}},
		},
	}
	var out strings.Builder
	if err := Capacity(&out, c, Options{}); err != nil {
		t.Fatal(err)
	}
	c.Failover = c.Failover[:1]
	if err := HostFailover(&out, c, Options{}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"2 would come back once an operator has fenced it",
		"3 would wait (no majority of servers): on a",
		"Nobody could fence it until a majority of the servers is back",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &out)
		}
	}
}
