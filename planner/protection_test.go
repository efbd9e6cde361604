package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestProtectionCountsBeforeItIsApplied(t *testing.T) {
	// list has an element for each letter: p is a protected instance, l a locked one, v has a protected volume.
	list := func(marks string) *spec.Spec {
		s := fleetSpec(2, many("web", "small", len(marks))...)
		for i, mark := range marks {
			in, volume := &s.Instances[i], spec.NewAddress("volume", "data").Index(i)
			in.Name, in.Attach = refs.DefaultName(in.Address), []spec.Attach{{Volume: volume}}
			in.Lifecycle.PreventDestroy = mark == 'p'
			if mark == 'l' {
				in.Locked = "audit"
			}
			s.Volumes = append(s.Volumes, spec.Volume{
				Address: volume, Name: refs.DefaultName(volume), Size: 1024, Pool: "pool.p",
				Lifecycle: spec.Lifecycle{PreventDestroy: mark == 'v'},
			})
		}
		return s
	}
	for name, c := range map[string]struct {
		before, after string
		destroy       bool
		code          string
	}{
		"fewer, and protected":            {"---", "pp", false, plan.CodePreventDestroy},
		"fewer, and locked":               {"---", "ll", false, plan.CodeLocked},
		"fewer volumes, and protected":    {"---", "vv", false, plan.CodePreventDestroy},
		"destroy of a protected instance": {"---", "-p-", true, plan.CodePreventDestroy},
		"destroy of a locked instance":    {"---", "l--", true, plan.CodeLocked},
		"destroy of a protected volume":   {"---", "--v", true, plan.CodePreventDestroy},
		"only another is protected":       {"---", "p-", false, ""},
		"it was left out on purpose":      {"pp-", "pp", false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, list(c.before))
			w.converge(list(c.before))
			p := w.plan(list(c.after), plan.Options{Destroy: c.destroy})
			refused := c.code != ""
			if (p.Blocked() != nil) != refused || slices.Contains(codes(p.Errors), c.code) != refused {
				t.Errorf("want %q, got %+v", c.code, p.Errors)
			}
		})
	}
}
