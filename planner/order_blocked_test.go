package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// crossing returns a fleet and its next spec. a and b must swap hosts, which no order of steps allows, and a group of
// two on h1 needs the room on h2 that the swap would free. One of the group fits there already, and c fits on h1 once
// that one has left. app is stopped on h3.
func crossing(t *testing.T) (*testFleet, *spec.Spec) {
	a, b, c, app := pinned("a", "host.h2"), pinned("b", "host.h3"), pinned("c", "host.h1"), pinned("app", "host.h3")
	a.Flavor, b.Flavor, app.State = "flavor.three", "flavor.two", spec.Stopped
	w, s := affinityFleet(t, 3, 2, "small", a, b, app)
	for host, free := range map[spec.Address]int64{"host.h1": 2048, "host.h2": 4096, "host.h3": 4096} {
		w.obs.Hosts[host].Inventory.Foreign = state.Usage{MemoryMiB: 16384 - free}
		w.recordHost(host)
	}
	next := pin(s, "host.h2", "host.h2", "host.h3", "host.h2")
	next.Instances = append(next.Instances, c)
	return w, next
}

func TestWhatComesAfterAGivenUpMoveIsSaid(t *testing.T) {
	w, s := crossing(t)
	p := w.plan(s, plan.Options{})
	unplaced := map[spec.Address]string{}
	for _, u := range p.Unplaced {
		unplaced[u.Address] = u.Reason.Code
	}
	for _, a := range []spec.Address{"instance.db[0]", "instance.db[1]", "instance.a", "instance.b", "instance.c"} {
		if unplaced[a] != plan.CodeNoOrder {
			t.Errorf("%s vanished: unplaced %v, operations %+v", a, unplaced, p.Operations)
		}
	}
	if len(p.Operations) != 0 || len(p.Errors) != len(p.Unplaced) {
		t.Errorf("operations %+v, errors %+v", p.Operations, p.Errors)
	}
}

func TestAStartThatComesAfterAGivenUpCreationIsSaid(t *testing.T) {
	w, s := crossing(t)
	app := &s.Instances[4]
	app.State, app.DependsOn = spec.Running, []spec.Address{"instance.c"}
	p := w.plan(s, plan.Options{})
	said := false
	for _, e := range p.Errors {
		said = said || e.Address == app.Address && strings.Contains(e.Summary, "no start yet")
	}
	if !said || len(p.Operations) != 0 {
		t.Errorf("operations %+v, errors %+v", p.Operations, p.Errors)
	}
}

// A move that only depends on an impossible swap isn't reported as lacking room, because more room wouldn't help.
func TestDroppedSaysWhatHangsOnWhat(t *testing.T) {
	w, s := crossing(t)
	p := w.plan(s, plan.Options{})
	says := map[spec.Address]string{}
	for _, e := range p.Errors {
		says[e.Address] = e.Summary
	}
	for a, room := range map[spec.Address]bool{
		"instance.a": true, "instance.b": true, "instance.db[0]": false, "instance.c": false,
	} {
		if got := strings.Contains(says[a], "every order of steps would overcommit a host"); got != room ||
			says[a] == "" {
			t.Errorf("%s: %q", a, says[a])
		}
	}
}
