package planner

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// unconfirmedResize returns a fleet of two hosts with local disks, in which a resize of instance.a awaits confirmation.
func unconfirmedResize(t *testing.T, end spec.ResizeEnd) (*testFleet, *spec.Spec) {
	t.Helper()
	s := imageFleet(2, false, inst("a", "small"))
	s.Instances[0].Host = "host.h1"
	s.Instances[0].Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour, OnExpiry: end}
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Flavor, s.Instances[0].Host = "flavor.two", "" })
	w.approve(s, plan.Options{})
	w.run()
	if in, _ := w.st.Instances.Get("instance.a"); in.Kept == nil || in.Host != "host.h1" {
		t.Fatalf("%+v", in)
	}
	return w, s
}

// TestWindowOver checks the plan for an instance whose resize confirmation window has expired.
func TestWindowOver(t *testing.T) {
	in := func(change func(*spec.Instance)) func(*spec.Spec) {
		return func(s *spec.Spec) { change(&s.Instances[0]) }
	}
	state := func(p spec.Power) func(*spec.Spec) { return in(func(i *spec.Instance) { i.State = p }) }
	locked := in(func(i *spec.Instance) { i.Locked = "audit" })
	for name, c := range map[string]struct {
		end    spec.ResizeEnd
		power  observed.Power
		change func(*spec.Spec)
		want   string // actions
	}{
		"reverted":             {spec.RevertResize, observed.PowerRunning, state(spec.Running), "revert"},
		"confirmed":            {spec.ConfirmResize, observed.PowerRunning, state(spec.Running), "confirm"},
		"locked":               {spec.RevertResize, observed.PowerRunning, locked, ""},
		"locked, to confirm":   {spec.ConfirmResize, observed.PowerRunning, locked, ""},
		"paused":               {spec.RevertResize, observed.PowerPaused, state(spec.Paused), ""},
		"paused, to confirm":   {spec.ConfirmResize, observed.PowerPaused, state(spec.Paused), "confirm"},
		"paused, to resume":    {spec.RevertResize, observed.PowerPaused, state(spec.Running), "resume"},
		"suspended, to resume": {spec.RevertResize, observed.PowerSaved, state(spec.Running), "start"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s := unconfirmedResize(t, c.end)
			w.passed = 2 * time.Hour
			a, _ := w.st.Instances.Get("instance.a")
			w.domain(a).Power = c.power
			p := w.plan(edit(s, c.change), plan.Options{})
			got := ""
			for _, op := range p.Operations {
				got += string(op.Action)
			}
			if got != c.want || len(p.Errors)+len(p.Unplaced) > 0 {
				t.Errorf("planned %q, want %q: %+v %+v", got, c.want, p.Errors, p.Unplaced)
			}
		})
	}
}

// A resize that is confirmed on expiry doesn't block a drain. The instance migrates after the confirmation.
func TestLeavesAfterTheWindow(t *testing.T) {
	for name, change := range map[string]func(*spec.Spec){
		"drained": func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain },
		"pinned":  func(s *spec.Spec) { s.Instances[0].Host = "host.h2" },
	} {
		t.Run(name, func(t *testing.T) {
			w, s := unconfirmedResize(t, spec.ConfirmResize)
			w.passed = 2 * time.Hour
			s = edit(s, change)
			for range 2 {
				if p := w.approve(s, plan.Options{}); len(p.Operations) != 1 || len(p.Errors)+len(p.Unplaced) > 0 {
					t.Errorf("%+v %+v %+v", p.Operations, p.Errors, p.Unplaced)
				}
				w.run()
			}
			if at := w.at("instance.a"); at != "host.h2" {
				t.Errorf("it stays on %s", at)
			}
		})
	}
}

// A forgotten instance keeps its current disks. The copies from before its last resize go to the trash, or they would
// be untracked.
func TestForgetsNoCopies(t *testing.T) {
	w, s := unconfirmedResize(t, spec.RevertResize)
	in, _ := w.st.Instances.Get("instance.a")
	next := *in
	kept := *in.Kept
	kept.Disks = []state.Disk{{Role: "root", Path: "/p/before"}}
	next.Kept, next.Generation = &kept, in.Generation+1
	w.must(state.Command{Restore: &state.RecordFound{Instances: []state.Instance{next}}})
	w.domain(&next).Generation = next.Generation
	p := w.approve(edit(s, func(s *spec.Spec) {
		s.Instances, s.Removed = nil, []spec.Removed{{From: "instance.a"}}
	}), plan.Options{})
	if len(p.Changes) != 1 || len(p.Changes[0].Details) != 2 {
		t.Errorf("planned %+v", p.Changes)
	}
	w.run()
	var left []string
	for _, trash := range w.st.Trash.All() {
		for _, d := range trash.Disks {
			left = append(left, d.Path)
		}
	}
	if w.st.Instances.Len() > 0 || !slices.Equal(left, []string{"/p/before"}) {
		t.Errorf("%d instances, in the trash are %v", w.st.Instances.Len(), left)
	}
}
