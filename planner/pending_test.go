package planner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// withPendingWork returns a fleet with an approved resize of instance.a that hasn't started.
func withPendingWork(t *testing.T) (*testFleet, *spec.Spec) {
	t.Helper()
	w, s, _, _ := singleInstance(t)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" })
	if p := w.approve(s, plan.Options{}); len(p.Operations) != 1 || p.Summary.Interrupt != 1 {
		t.Fatalf("%+v %+v", p.Summary, p.Operations)
	}
	return w, s
}

// The plan warns that the pending work interrupts a guest, and an Ask for that instance is refused meanwhile.
func TestWorkThatWasLeft(t *testing.T) {
	w, _ := withPendingWork(t)
	p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}})
	if p.Summary.Interrupt != 1 || len(p.Operations) > 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeTransition}) {
		t.Errorf("%+v %+v %+v", p.Summary, p.Operations, p.Errors)
	}
	if v := Judge(p, Policy{Auto: AutoSafe}); !v.Auto { // it was approved
		t.Errorf("%v", v.Why)
	}
}

// A lock holds back pending operations.
func TestWorkThatWasLeftAndLocked(t *testing.T) {
	w, s := withPendingWork(t)
	p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "stop it" }), plan.Options{})
	if len(p.Cancel) != 1 || len(p.Operations) > 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeLocked}) {
		t.Errorf("%v %+v %+v", p.Cancel, p.Operations, p.Errors)
	}
}

// An Ask for an instance on an unreachable host is refused, not silently dropped.
func TestAskOfASilentHost(t *testing.T) {
	w, _, in, _ := singleInstance(t)
	w.obs.Hosts[in.Host].Reachable = false
	p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}})
	if !slices.Equal(codes(p.Errors), []string{plan.CodeTransition}) ||
		!strings.Contains(p.Errors[0].Summary, "doesn't answer") {
		t.Errorf("%+v", p.Errors)
	}
}

// A group goes together to the host that was asked for.
func TestAskMovesAGroup(t *testing.T) {
	w, _ := affinityFleet(t, 3, 2, "small")
	p := Compute(w.st, w.obs, testTime, plan.Options{
		Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.db", Host: "host.h3"}},
	})
	if len(p.Operations) != 2 || p.Operations[0].To != "host.h3" || p.Operations[1].To != "host.h3" {
		t.Errorf("%+v %+v %+v", p.Operations, p.Errors, p.Unplaced)
	}
}

// Undelete never mistakes an earlier incarnation for the last one.
func TestUndeleteTakesTheLastLife(t *testing.T) {
	w, s, was, _ := singleInstance(t)
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
	for _, life := range []struct {
		id  string
		at  time.Duration
		was *state.Instance
	}{{"first", -time.Hour, was}, {"last", -time.Minute, nil}} {
		w.st.Trash = w.st.Trash.With(life.id,
			&state.Trash{ID: life.id, UUID: life.id, Instance: "instance.a", Host: "host.h1",
				Disks: []state.Disk{{Path: "/p/" + life.id}}, At: testTime.Add(life.at),
				Expires: testTime.Add(time.Hour),
				Was:     life.was})
	}
	p := w.plan(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.a"}}})
	if len(p.Operations) > 0 || len(p.Errors) != 1 ||
		!strings.Contains(strings.Join(p.Errors[0].Detail, "\n"), "/p/last") {
		t.Errorf("%+v %+v", p.Operations, p.Errors)
	}
}

// If an edit's resize is refused, its rebuild, which would replace the disk, isn't planned either.
func TestNoRebuildBesideARefusedSize(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	p := w.plan(edit(s, func(s *spec.Spec) {
		s.Images = append(slices.Clone(s.Images), spec.Image{Address: "image.j", Name: "j", Location: "/j"})
		s.Flavors = append(slices.Clone(s.Flavors),
			spec.Flavor{Address: "flavor.tiny", Name: "tiny", VCPUs: 1, RAM: 512, Disk: 1})
		s.Instances[0].Image, s.Instances[0].Flavor = "image.j", "flavor.tiny"
	}), plan.Options{})
	if len(p.Operations) > 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeSmallerDisk}) {
		t.Errorf("%+v %+v", p.Operations, p.Errors)
	}
}
