package planner

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func recordedStopOf(a spec.Address) plan.Options {
	return plan.Options{Asks: []plan.Ask{{Action: plan.AskStop, Instance: a, Record: true, Reason: "leaks `rm`"}}}
}

func TestRecordStop(t *testing.T) {
	type fixture struct {
		w *testFleet
		s *spec.Spec
		d *observed.Domain
	}
	apply := func(change func(*spec.Instance)) func(fixture) {
		return func(f fixture) {
			change(&f.s.Instances[0])
			f.w.approve(edit(f.s, func(*spec.Spec) {}), plan.Options{})
		}
	}
	for name, c := range map[string]struct {
		prepare          func(fixture)
		operations, says string
		stops, cancels   int
	}{
		"running":        {func(fixture) {}, "stop", "", 1, 0},
		"crashed":        {func(f fixture) { f.d.Power = observed.PowerCrashed }, "stop", "", 1, 0},
		"paused":         {func(f fixture) { f.d.Power = observed.PowerPaused }, "stop", "", 1, 0},
		"suspended":      {func(f fixture) { f.d.Power = observed.PowerSaved }, "", "", 1, 0},
		"silent":         {func(f fixture) { f.w.silence(f.w.at("instance.a")) }, "", plan.CodeNotKnownOff, 1, 0},
		"fenced":         {func(f fixture) { f.w.switchOff(f.w.at("instance.a")) }, "", plan.CodeNotKnownOff, 1, 0},
		"locked":         {apply(func(in *spec.Instance) { in.Locked = "audit" }), "", plan.CodeLocked, 0, 0},
		"resize pending": {apply(func(in *spec.Instance) { in.Flavor = "flavor.two" }), "stop", "", 1, 0},
		"block agrees":   {apply(func(in *spec.Instance) { in.State = spec.Stopped }), "stop", "", 0, 1},
		"reboot pending": {func(f fixture) {
			f.w.approve(f.s, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}})
		}, "stop", "", 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, d := singleInstance(t)
			c.prepare(fixture{w, edit(s, func(*spec.Spec) {}), d})
			p := Compute(w.st, w.obs, w.now(), recordedStopOf("instance.a"))
			operations, messages := outline(p)
			if operations != c.operations || !strings.Contains(messages, c.says) || c.says == "" && messages != "" ||
				len(p.Stops) != c.stops || len(p.Cancel) != c.cancels {
				t.Errorf("operations %q, stops %v, withdrawn %v, messages %q", operations, p.Stops, p.Cancel, messages)
			}
		})
	}
}

func TestWhatEndsARecordedStop(t *testing.T) {
	with := func(p spec.Power) func(*spec.Spec) { return func(s *spec.Spec) { s.Instances[0].State = p } }
	rename := func(s *spec.Spec) {
		s.Instances[0].Address, s.Moved = "instance.b", []spec.Moved{{From: "instance.a", To: "instance.b"}}
	}
	for name, c := range map[string]struct {
		edits []func(*spec.Spec)
		lasts bool
	}{
		"resize":                {[]func(*spec.Spec){func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" }}, true},
		"rename":                {[]func(*spec.Spec){rename}, true},
		"pause":                 {[]func(*spec.Spec){with(spec.Paused), with(spec.Running)}, true},
		"shelve":                {[]func(*spec.Spec){with(spec.Shelved), with(spec.Running)}, true},
		"stopped":               {[]func(*spec.Spec){with(spec.Stopped), with(spec.Running)}, false},
		"shelved, then stopped": {[]func(*spec.Spec){with(spec.Shelved), with(spec.Stopped), with(spec.Running)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, _ := singleInstance(t)
			w.approve(s, recordedStopOf("instance.a"))
			w.run()
			for _, change := range c.edits {
				s = edit(s, change)
				w.converge(s)
			}
			in, _ := w.st.Instances.Get(string(s.Instances[0].Address))
			_, messages := outline(w.replan())
			if (in.RecordedStop != nil) != c.lasts || (w.domain(in).Power == observed.PowerOff) != c.lasts ||
				strings.Contains(messages, `"leaks 'rm'"`) != c.lasts {
				t.Errorf("it is %s, with the stop %v; the plan says %q", w.domain(in).Power, in.RecordedStop, messages)
			}
		})
	}
}

// Only a start that is accepted ends the stop.
func TestRefusedStartKeepsTheStop(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	w.approve(s, recordedStopOf("instance.a"))
	w.run()
	start := plan.Options{Asks: []plan.Ask{{Action: plan.AskStart, Instance: "instance.a"}}}
	locked := edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "audit" })
	if p := w.plan(locked, start); len(p.Stops) > 0 || !slices.Contains(codes(p.Errors), plan.CodeLocked) {
		t.Errorf("stops %v, errors %v", p.Stops, p.Errors)
	}
	if p := w.plan(s, start); len(p.Stops) != 1 || !p.Stops[0].Lift || len(p.Operations) != 1 {
		t.Errorf("stops %v, operations %v", p.Stops, p.Operations)
	}
}

func TestLockHindersNeitherTheFleetsStopNorItsEnd(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "audit" })
	w.converge(s)
	for _, ask := range []plan.Ask{
		{Action: plan.AskStop, Instance: "instance.a", Record: true, DespiteLock: true, ByFleet: true},
		{Action: plan.AskStart, Instance: "instance.a", ByFleet: true},
	} {
		w.approve(s, plan.Options{Asks: []plan.Ask{ask}})
		if p := w.replan(); len(p.Cancel)+len(p.Operations)+len(p.Errors) > 0 {
			t.Errorf("%s pending: withdrawn %v, planned %v, errors %v", ask.Action, p.Cancel, p.Changes, p.Errors)
		}
		w.run()
		if in, _ := w.st.Instances.Get("instance.a"); (w.domain(in).Power == observed.PowerOff) != (ask.Action == plan.AskStop) {
			t.Errorf("after the %s it is %s", ask.Action, w.domain(in).Power)
		}
	}
}

// No apply ends a rescue during a recorded stop, so a refusal that the rescue causes has to name the start.
func TestRecordedStopOfRescuedGuestHasAWayOut(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	w.converge(withRescue(s, spec.Rescued))
	w.approve(withRescue(s, spec.Rescued), recordedStopOf("instance.a"))
	w.run()
	s = withRescue(s, spec.Running, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" })
	p := w.approve(s, plan.Options{AllowPartial: true})
	if len(p.Operations) > 0 || len(p.Errors) != 1 ||
		!strings.Contains(strings.Join(p.Errors[0].Detail, " "), "`novaplan start instance.a`") {
		t.Fatalf("operations %v, errors %+v", p.Operations, p.Errors)
	}
	if p = w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskStart, Instance: "instance.a"}}}); len(p.Errors) > 0 {
		t.Fatalf("the start has the errors %+v", p.Errors)
	}
	w.run()
	w.approve(s, plan.Options{AllowPartial: true}) // This ends the rescue.
	w.run()
	w.converge(s)
	if in, _ := w.st.Instances.Get("instance.a"); in.Rescued() || in.RecordedStop != nil || in.Flavor != "flavor.two" {
		t.Errorf("it ends as %+v", in)
	}
}

func TestNoPlanStartsAGuestWithARecordedStop(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		w := newTestFleet(r, s)
		for round := range rapid.IntRange(2, 5).Draw(r, "rounds") {
			s = mutate(r, s, round)
			p := w.approve(s, plan.Options{AllowPartial: true})
			w.convergeAtRandom(r, s, plan.Options{AllowPartial: true})
			for _, in := range w.st.RecordedStops() {
				if _, isShelved := w.st.Shelved.Get(string(in.Address)); isShelved {
					continue
				}
				if w.domain(in).Power.Active() || slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
					return op.Instance == in.Address && (op.Action == state.StartUp || op.Action == state.Resume)
				}) {
					r.Fatalf("%s is %s after %+v", in.Address, w.domain(in).Power, p.Operations)
				}
			}
			for _, in := range w.st.Instances.All() {
				if rapid.IntRange(0, 2).Draw(r, "stop") == 0 {
					w.approve(s, recordedStopOf(in.Address))
					w.run()
				}
			}
		}
	})
}
