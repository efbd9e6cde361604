package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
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
		power   Power
		want    spec.Power
		edit    func(*spec.Spec)
		asks    []Ask
		expect  string // actions and their impact, or codes of errors and of instances that stay
	}{
		"running":   {false, PowerRunning, spec.Rescued, nil, nil, "rescue !"},
		"stopped":   {false, PowerOff, spec.Rescued, nil, nil, "rescue"},
		"crashed":   {false, PowerCrashed, spec.Rescued, nil, nil, "rescue"},
		"paused":    {false, PowerPaused, spec.Rescued, nil, nil, CodeTransition},
		"suspended": {false, PowerSaved, spec.Rescued, nil, nil, CodeTransition},
		"locked": {false, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Locked = "audit"
		}, nil, CodeLocked},
		"image is gone": {false, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Images = s.Images[:1]
		}, nil, CodeNoValidHost},
		"end":             {true, PowerRunning, spec.Running, nil, nil, "unrescue !"},
		"end while off":   {true, PowerOff, spec.Running, nil, nil, "unrescue"},
		"end while saved": {true, PowerSaved, spec.Running, nil, nil, "start unrescue"},
		"found off":       {true, PowerOff, spec.Rescued, nil, nil, "start"},
		"found paused":    {true, PowerPaused, spec.Rescued, nil, nil, "resume"},
		"to be stopped":   {true, PowerRunning, spec.Stopped, nil, nil, CodeTransition},
		"to be paused":    {true, PowerRunning, spec.Paused, nil, nil, CodeTransition},
		"another image":   {true, PowerRunning, spec.Rescued, image, nil, CodeTransition},
		"another flavor": {true, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Flavor = "flavor.big"
		}, nil, CodeTransition},
		"another rescue image": {true, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].RescueImage = "image.i"
		}, nil, ""},
		"removed": {true, PowerRunning, "", func(s *spec.Spec) {
			s.Instances = s.Instances[1:]
		}, nil, "terminate !"},
		"its host drains": {true, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Hosts[0].Mode = spec.ModeDrain
		}, nil, CodeDrainRefused + " " + CodeRescued},
		"to be pinned": {true, PowerRunning, spec.Rescued, func(s *spec.Spec) {
			s.Instances[0].Host = "host.h2"
		}, nil, CodeRescued},
		"reboot": {true, PowerRunning, spec.Rescued, nil,
			[]Ask{{Action: AskReboot, Instance: "instance.a"}}, CodeTransition},
		"snapshot": {true, PowerRunning, spec.Rescued, nil,
			[]Ask{{Action: AskSnapshot, Instance: "instance.a"}}, CodeTransition},
		"migrate": {true, PowerRunning, spec.Rescued, nil,
			[]Ask{{Action: AskMigrate, Instance: "instance.a"}}, CodeTransition},
		"rebuild": {true, PowerRunning, spec.Rescued, nil,
			[]Ask{{Action: AskRebuild, Instance: "instance.a"}}, CodeTransition},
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
			p := w.plan(next, Options{Asks: c.asks})
			if got := describeRescue(p); got != c.expect {
				t.Errorf("got %q, want %q\n%+v\n%+v", got, c.expect, p.Errors, p.Unplaced)
			}
		})
	}
}

func describeRescue(p *Plan) string {
	var parts []string
	for _, op := range p.Operations {
		parts = append(parts, string(op.Action))
	}
	if slices.ContainsFunc(p.Changes, func(ch Change) bool { return ch.Interrupts }) {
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
	p := newTestFleet(t, s).plan(s, Options{})
	if got := describeRescue(p); got != "claim "+CodeTransition {
		t.Errorf("got %q", got)
	}
}

// TestRescueNeedsRoom: the rescue disk counts in its pool, from the plan on, and gives its space back.
func TestRescueNeedsRoom(t *testing.T) {
	for pool, want := range map[int64]string{2 * 1024: CodeNoValidHost, 3 * 1024: "rescue !"} {
		t.Run(fmt.Sprint(pool), func(t *testing.T) {
			s := fleetSpec(1, inst("a", "small"))
			w := newTestFleet(t, s)
			w.resize(pool)
			w.converge(s)
			next := withRescue(s, spec.Rescued)
			if got := describeRescue(w.plan(next, Options{})); got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			if want == CodeNoValidHost {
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
