package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestHintsOfExistingInstances edits same_host and different_host in a converged fleet with a and c on h1, and b on h2.
func TestHintsOfExistingInstances(t *testing.T) {
	a, b, c := inst("a", "small"), inst("b", "small"), inst("c", "small")
	a.Host, b.Host, c.Host = "host.h1", "host.h2", "host.h1"
	settled := fleetSpec(3, a, b, c)
	free := edit(settled, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Host = ""
		}
	})
	for name, test := range map[string]struct {
		change func(s *spec.Spec)
		want   string // hosts of a, b and c
	}{
		"nothing": {func(*spec.Spec) {}, "h1 h2 h1"},
		"away from another": {func(s *spec.Spec) {
			s.Instances[2].DifferentHost = []spec.Address{"instance.a"}
		}, "h1 h2 h3"},
		"away from two": {func(s *spec.Spec) {
			s.Instances[0].DifferentHost = []spec.Address{"instance.b", "instance.c"}
		}, "h3 h2 h1"},
		"as it is already": {func(s *spec.Spec) {
			s.Instances[2].DifferentHost = []spec.Address{"instance.b"}
		}, "h1 h2 h1"},
		"to another": {func(s *spec.Spec) {
			s.Instances[1].SameHost = []spec.Address{"instance.a"}
		}, "h1 h1 h1"},
		"to one of several": {func(s *spec.Spec) {
			s.Instances[0].SameHost = []spec.Address{"instance.b", "instance.c"}
		}, "h1 h2 h1"},
		"with whom it was": {func(s *spec.Spec) {
			s.Instances[2].SameHost = []spec.Address{"instance.a"}
			s.Instances[0].Host = "host.h3"
		}, "h3 h2 h3"},
		"with whom it was, ahead": {func(s *spec.Spec) {
			s.Instances[0].SameHost = []spec.Address{"instance.c"}
			s.Instances[2].Host = "host.h3"
		}, "h3 h2 h3"},
		"off a draining host together": {func(s *spec.Spec) {
			s.Instances[0].SameHost = []spec.Address{"instance.c"}
			s.Hosts[0].Mode = spec.ModeDrain
		}, "h3 h2 h3"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, settled)
			w.converge(settled)
			w.converge(edit(free, test.change)) // the plan after it is empty
			var got []string
			for _, in := range settled.Instances {
				got = append(got, w.at(in.Address).Short())
			}
			if places := strings.Join(got, " "); places != test.want {
				t.Errorf("%s, want %s", places, test.want)
			}
		})
	}
}

// TestHintsThatCantBeKept: an instance that stays in violation of a hint is reported with the reason.
func TestHintsThatCantBeKept(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"), inst("b", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	apart := edit(s, func(s *spec.Spec) { s.Instances[1].DifferentHost = []spec.Address{"instance.a"} })
	p := w.plan(apart, plan.Options{})
	if len(p.Unplaced) != 1 ||
		!strings.Contains(p.Unplaced[0].Reason.Message, "wants not to be with instance.a, which is on h1 too") {
		t.Errorf("%+v", p.Unplaced)
	}
	locked := edit(apart, func(s *spec.Spec) { s.Instances[1].Locked = "audit" })
	if p = w.plan(locked, plan.Options{}); len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeLocked {
		t.Errorf("%+v", p.Errors)
	}
}

// TestHintsAboutWhoComesLater: placement of a new instance respects existing instances' hints about it.
func TestHintsAboutWhoComesLater(t *testing.T) {
	first := inst("first", "big")
	first.DifferentHost = []spec.Address{"instance.later"}
	s := fleetSpec(2, first)
	w := newTestFleet(t, s)
	w.converge(s)
	both := edit(s, func(s *spec.Spec) {
		s.Instances = append(s.Instances, inst("later", "small"))
		s.Scheduler.Multipliers = map[string]float64{"ram": -1000} // prefer packing onto the first instance's host
		s.Scheduler.Filters = []string{"ram"}
	})
	w.converge(both)
	if w.at("instance.first") == w.at("instance.later") {
		t.Error("they are together")
	}
}
