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

func TestRebuild(t *testing.T) {
	newImage := func(s *spec.Spec) {
		s.Images = append(s.Images, spec.Image{
			Address: "image.j", Name: "j", Location: "/j", Checksum: "sha256:" + strings.Repeat("7", 64),
		})
		s.Instances[0].Image = "image.j"
	}
	asked := []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.a"}}
	for name, c := range map[string]struct {
		edit  func(*spec.Spec)
		asks  []plan.Ask
		power observed.Power
		want  string // reason, image and whether it interrupts, or the code of the error
	}{
		"other image": {newImage, nil, observed.PowerRunning, "image-changed image.j true"},
		"other source": {func(s *spec.Spec) {
			s.Images = slices.Clone(s.Images)
			s.Images[0].Location = "/new"
			s.Instances[1].Lifecycle.IgnoreChanges = []string{"image"}
		}, nil, observed.PowerRunning, "image-changed image.i true"},
		"while off":    {newImage, nil, observed.PowerOff, "image-changed image.j false"},
		"while paused": {newImage, nil, observed.PowerPaused, plan.CodeTransition},
		"asked for":    {func(*spec.Spec) {}, asked, observed.PowerRunning, "requested image.i true"},
		"locked": {func(s *spec.Spec) { newImage(s); s.Instances[0].Locked = "audit" }, nil,
			observed.PowerRunning, plan.CodeLocked},
		"prevent_destroy": {func(s *spec.Spec) {
			newImage(s)
			s.Instances[0].Lifecycle.PreventDestroy = true
		}, nil, observed.PowerRunning, plan.CodePreventDestroy},
		"ignored": {func(s *spec.Spec) { newImage(s); s.Instances[0].Lifecycle.IgnoreChanges = []string{"image"} }, nil,
			observed.PowerRunning, ""},
		"asked for, image ignored": {func(s *spec.Spec) {
			newImage(s)
			s.Instances[0].Lifecycle.IgnoreChanges = []string{"image"}
		}, asked,
			observed.PowerRunning, "requested image.i true"},
		"too large": {func(s *spec.Spec) {
			newImage(s)
			s.Images[len(s.Images)-1].MinDisk = 1 << 30
		}, nil, observed.PowerRunning, plan.CodeFlavorTooSmall},
		"another architecture": {func(s *spec.Spec) {
			newImage(s)
			s.Images[len(s.Images)-1].Properties = map[string]string{"hw_architecture": "riscv64"}
		}, nil, observed.PowerRunning, plan.CodeNoValidHost},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
			w := newTestFleet(t, s)
			w.converge(s)
			a, _ := w.st.Instances.Get("instance.a")
			next := edit(s, c.edit)
			if c.asks != nil {
				w.converge(next)
				a, _ = w.st.Instances.Get("instance.a")
			}
			w.domain(a).Power = c.power
			st := w.st
			if c.asks == nil {
				st = Propose(w.st, next, plan.Options{})
			}
			p := Compute(st, w.obs, testTime, plan.Options{Asks: c.asks})
			got := ""
			for _, op := range p.Operations {
				if op.Action != state.RebuildOrRestore {
					continue // separate operations start and resume it
				}
				line := p.Changes[slices.IndexFunc(p.Changes, func(ch plan.Change) bool { return ch.Action == plan.ActRebuild })]
				got += fmt.Sprint(op.Reason.Code, " ", op.Build.Image, " ", line.Interrupts)
				if op.Build.UUID != a.UUID || op.Build.NICs[0] != a.NICs[0] || op.Instance != a.Address ||
					op.Block != "instance.a" {
					t.Errorf("operation %+v", op)
				}
				if v := Judge(p, Policy{}); v.Auto ||
					!strings.Contains(strings.Join(v.Why, " "), "1 instance would be rebuilt") {
					t.Errorf("may be done by itself: %+v", v)
				}
			}
			for _, m := range p.Errors {
				got += m.Code
			}
			if got != c.want {
				t.Errorf("got %q, want %q (%+v)", got, c.want, p.Errors)
			}
		})
	}
}

// TestOneGuestIsInterruptedOnce both rebuilds and resizes an instance.
func TestOneGuestIsInterruptedOnce(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.plan(edit(s, func(s *spec.Spec) {
		s.Images = append(slices.Clone(s.Images), spec.Image{Address: "image.j", Name: "j", Location: "/j"})
		s.Instances[0].Image, s.Instances[0].Flavor = "image.j", "flavor.big"
	}), plan.Options{})
	if len(effectsOf(p).Changes) != 3 || p.Summary.Interrupt != 1 {
		t.Errorf("%d interrupted by %+v", p.Summary.Interrupt, p.Changes)
	}
}

// In edited but unapplied files, the requested address may denote a different instance. The rebuild is then refused,
// and the error explains which is which.
func TestRebuildOfWhoKnowsWhom(t *testing.T) {
	asked := func(a spec.Address) plan.Options {
		return plan.Options{Asks: []plan.Ask{{Action: plan.AskRebuild, Instance: a}}}
	}
	for name, tt := range map[string]struct {
		next  func() *spec.Spec
		ask   spec.Address
		wants string // "" is a rebuild
	}{
		"an element left the middle": {func() *spec.Spec { return namedList("ann", "cid") },
			"instance.vm[1]", "it is bob, and the files make it cid"},
		"the last one moves up": {func() *spec.Spec { return namedList("ann", "cid") },
			"instance.vm[2]", "the files make it instance.vm[1]"},
		"the whole block": {func() *spec.Spec { return namedList("ann", "cid") },
			"instance.vm", "it is bob, and the files make it cid"},
		"a shorter list": {func() *spec.Spec { return namedList("ann", "bob") },
			"instance.vm", "the files don't have it any more"},
		"one before the edit": {func() *spec.Spec { return namedList("ann", "cid") }, "instance.vm[0]", ""},
		"moved blocks are there": {func() *spec.Spec {
			s := namedList("ann", "cid")
			s.Moved = []spec.Moved{{From: "instance.vm[2]", To: "instance.vm[1]"}}
			s.Removed = []spec.Removed{{From: "instance.vm[1]", Destroy: true}}
			return s
		}, "instance.vm[1]", "it is bob, and the files make it cid"},
		"a renamed block, by its old name": {renamedList, "instance.vm[1]", "the files call it instance.guest[1]"},
		"a renamed block, by its new name": {renamedList, "instance.guest[1]", "it is still instance.vm[1]"},
		"one more at the end": {func() *spec.Spec {
			return namedList("ann", "bob", "cid", "dan")
		}, "instance.vm[1]", ""},
	} {
		w := newTestFleet(t, namedList("ann", "bob", "cid"))
		w.converge(namedList("ann", "bob", "cid"))
		p := w.plan(tt.next(), asked(tt.ask))
		switch m := p.Blocked(); {
		case tt.wants == "" && (m != nil || len(p.Operations) != 1):
			t.Errorf("%s: %+v %+v", name, p.Errors, p.Changes)
		case tt.wants != "" && (m == nil || len(p.Operations) > 0 || !strings.Contains(p.Errors[0].Summary, tt.wants)):
			t.Errorf("%s: not refused as %q: %+v %+v", name, tt.wants, p.Errors, p.Changes)
		}
	}
}

func renamedList() *spec.Spec {
	s := namedList("ann", "bob", "cid")
	for i := range s.Instances {
		s.Instances[i].Address = spec.Address("instance.guest").Index(i)
	}
	s.Moved = []spec.Moved{{From: "instance.vm", To: "instance.guest"}}
	return s
}

// Rebuilding one instance puts a changed image in force. The other instances keep their disks in later plans.
func TestRebuildIsForOne(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	s.Images = []spec.Image{
		{Address: "image.i", Name: "i", Location: "https://a/os.qcow2", Format: "qcow2", Checksum: sum("1")},
	}
	w := newTestFleet(t, s)
	w.converge(s)
	next := edit(s, func(s *spec.Spec) {
		s.Images = []spec.Image{
			{Address: "image.i", Name: "i", Location: "https://a/os.qcow2", Format: "qcow2", Checksum: sum("2")},
		}
	})
	w.approve(next, plan.Options{Asks: []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.a"}}})
	for _, ch := range w.replan().Changes {
		if ch.Address == "instance.b" {
			t.Errorf("%+v", ch)
		}
	}
	if p := w.plan(next, plan.Options{}); !slices.ContainsFunc(p.Changes, func(ch plan.Change) bool {
		return ch.Address == "instance.b" && ch.Action == plan.ActRebuild
	}) {
		t.Errorf("the folder as a whole: %+v", p.Changes)
	}
}
