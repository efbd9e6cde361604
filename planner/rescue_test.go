package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// withRescue gives the fleet an image for rescues, and the first instance a state.
func withRescue(s *spec.Spec, is spec.Power, edits ...func(*spec.Spec)) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Images = append(slices.Clone(s.Images),
			spec.Image{Address: "image.rescue", Name: "rescue", Location: "/r", MinDisk: 2048})
		s.Instances[0].State, s.Instances[0].RescueImage = is, "image.rescue"
		for _, e := range edits {
			e(s)
		}
	})
}

// TestRescue checks the state transitions into and out of rescue.
func TestRescue(t *testing.T) {
	image := func(s *spec.Spec) { s.Instances[0].Image = "image.rescue" }
	for name, c := range map[string]struct {
		rescued bool // before the edit
		power   observed.Power
		want    spec.Power
		edit    func(*spec.Spec)
		asks    []plan.Ask
		expect  string // actions and their impact, or codes of errors and of instances that stay
	}{
		"running":   {false, observed.PowerRunning, spec.Rescued, nil, nil, "rescue !"},
		"stopped":   {false, observed.PowerOff, spec.Rescued, nil, nil, "rescue"},
		"crashed":   {false, observed.PowerCrashed, spec.Rescued, nil, nil, "rescue"},
		"paused":    {false, observed.PowerPaused, spec.Rescued, nil, nil, plan.CodeTransition},
		"suspended": {false, observed.PowerSaved, spec.Rescued, nil, nil, plan.CodeTransition},
		"locked": {false, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Locked = "audit"
		}, nil, plan.CodeLocked},
		"image is gone": {false, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Images = s.Images[:1]
		}, nil, plan.CodeNoValidHost},
		"end":             {true, observed.PowerRunning, spec.Running, nil, nil, "unrescue !"},
		"end while off":   {true, observed.PowerOff, spec.Running, nil, nil, "unrescue"},
		"end while saved": {true, observed.PowerSaved, spec.Running, nil, nil, "start unrescue"},
		"found off":       {true, observed.PowerOff, spec.Rescued, nil, nil, "start"},
		"found paused":    {true, observed.PowerPaused, spec.Rescued, nil, nil, "resume"},
		"to be stopped":   {true, observed.PowerRunning, spec.Stopped, nil, nil, plan.CodeTransition},
		"to be paused":    {true, observed.PowerRunning, spec.Paused, nil, nil, plan.CodeTransition},
		"another image":   {true, observed.PowerRunning, spec.Rescued, image, nil, plan.CodeTransition},
		"another flavor": {true, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Flavor = "flavor.big"
		}, nil, plan.CodeTransition},
		"another rescue image": {true, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].RescueImage = "image.i"
		}, nil, ""},
		"removed": {true, observed.PowerRunning, "", func(s *spec.Spec) {
			s.Instances = s.Instances[1:]
		}, nil, "terminate !"},
		"its host drains": {true, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Hosts[0].Mode = spec.ModeDrain
		}, nil, plan.CodeDrainRefused + " " + plan.CodeRescued},
		"to be pinned": {true, observed.PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Host = "host.h2"
		}, nil, plan.CodeRescued},
		"reboot": {true, observed.PowerRunning, spec.Rescued, nil,
			[]plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}, plan.CodeTransition},
		"snapshot": {true, observed.PowerRunning, spec.Rescued, nil,
			[]plan.Ask{{Action: plan.AskSnapshot, Instance: "instance.a"}}, plan.CodeTransition},
		"migrate": {true, observed.PowerRunning, spec.Rescued, nil,
			[]plan.Ask{{Action: plan.AskMigrate, Instance: "instance.a"}}, plan.CodeTransition},
		"rebuild": {true, observed.PowerRunning, spec.Rescued, nil,
			[]plan.Ask{{Action: plan.AskRebuild, Instance: "instance.a"}}, plan.CodeTransition},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
			s.Instances[0].Host = "host.h1"
			w := newTestFleet(t, s)
			w.converge(s)
			s.Instances[0].Host = ""
			if c.rescued {
				w.converge(withRescue(s, spec.Rescued))
			}
			a, _ := w.st.Instances.Get("instance.a")
			if a.Rescued() != c.rescued || (a.Size.RescueMiB > 0) != c.rescued {
				t.Fatalf("before: %+v", a)
			}
			w.domain(a).Power = c.power
			next := withRescue(s, c.want)
			if c.edit != nil {
				next = edit(next, c.edit)
			}
			p := w.plan(next, plan.Options{Asks: c.asks})
			if got := describeRescue(p); got != c.expect {
				t.Errorf("got %q, want %q\n%+v\n%+v", got, c.expect, p.Errors, p.Unplaced)
			}
		})
	}
}

func describeRescue(p *plan.Plan) string {
	var parts []string
	for _, op := range p.Operations {
		parts = append(parts, string(op.Action))
	}
	if slices.ContainsFunc(p.Changes, func(ch plan.Change) bool { return ch.Interrupts }) {
		parts = append(parts, "!")
	}
	for _, m := range p.Errors {
		parts = append(parts, m.Code)
	}
	for _, u := range p.Unplaced {
		parts = append(parts, u.Reason.Code)
	}
	return strings.Join(parts, " ")
}

// TestNothingIsBornRescued: a new instance can't start in the rescued state.
func TestNothingIsBornRescued(t *testing.T) {
	s := withRescue(fleetSpec(1, inst("a", "small")), spec.Rescued)
	p := newTestFleet(t, s).plan(s, plan.Options{})
	if got := describeRescue(p); got != "claim "+plan.CodeTransition {
		t.Errorf("got %q", got)
	}
}

// TestRescueNeedsRoom: the rescue disk counts in its pool, from the plan on, and gives its space back.
func TestRescueNeedsRoom(t *testing.T) {
	for pool, want := range map[int64]string{2 * 1024: plan.CodeNoValidHost, 3 * 1024: "rescue !"} {
		t.Run(fmt.Sprint(pool), func(t *testing.T) {
			s := fleetSpec(1, inst("a", "small"))
			w := newTestFleet(t, s)
			w.resize(pool)
			w.converge(s)
			next := withRescue(s, spec.Rescued)
			if got := describeRescue(w.plan(next, plan.Options{})); got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			if want == plan.CodeNoValidHost {
				return
			}
			w.converge(next)
			a, _ := w.st.Instances.Get("instance.a")
			if used := w.st.PoolUsed(a.Host, a.Pool); used != 3*1024 {
				t.Errorf("%d MiB are counted while it is rescued", used)
			}
			w.converge(withRescue(s, spec.Running))
			if used := w.st.PoolUsed(a.Host, a.Pool); used != 1024 {
				t.Errorf("%d MiB are counted afterwards", used)
			}
		})
	}
}

// TestEvacuatedRescue: a rescued instance on shared disks is evacuated as rescued, unless the spec ends the rescue. The
// same plan has the follow-up operations.
func TestEvacuatedRescue(t *testing.T) {
	for want, actions := range map[spec.Power][]state.Action{
		spec.Rescued: {state.Migrate}, spec.Running: {state.Migrate, state.Unrescue},
	} {
		s := fleetSpec(2, inst("a", "small"))
		w := newTestFleet(t, s)
		w.converge(s)
		w.converge(withRescue(s, spec.Rescued))
		host := strings.TrimPrefix(string(w.at("instance.a")), "host.")
		p := w.converge(w.fenceHost(withRescue(s, want), host))
		var got []state.Action
		for _, op := range p.Operations {
			got = append(got, op.Action)
		}
		a, _ := w.st.Instances.Get("instance.a")
		if !slices.Equal(got, actions) || a.Rescued() != (want == spec.Rescued) || string(a.Host) == "host."+host {
			t.Errorf("wanted %s: %v, then %+v", want, got, a)
		}
	}
}
