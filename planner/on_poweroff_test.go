package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// An instance's own policy for a guest that powered off overrides the cluster's settings.
func TestWhenAGuestWentOff(t *testing.T) {
	mended, ignored := plan.Options{}, plan.Options{Leave: []string{plan.ReasonFoundStopped, plan.ReasonFoundCrashed}}
	kept := plan.Options{Unasked: true}
	for name, c := range map[string]struct {
		off, crash spec.WhenOff
		found      observed.Power
		options    plan.Options
		starts     bool
	}{
		"nothing said":               {found: observed.PowerOff, options: mended, starts: true},
		"nothing said, ignored":      {found: observed.PowerOff, options: ignored},
		"restart, ignored":           {off: spec.OffRestart, found: observed.PowerOff, options: ignored, starts: true},
		"stop, a controller":         {off: spec.OffStop, found: observed.PowerOff, options: kept},
		"stop, somebody applies":     {off: spec.OffStop, found: observed.PowerOff, options: mended, starts: true},
		"leave, somebody applies":    {off: spec.OffLeave, found: observed.PowerOff, options: mended},
		"leave, but it crashed":      {off: spec.OffLeave, found: observed.PowerCrashed, options: kept, starts: true},
		"leave a crash, powered off": {crash: spec.OffLeave, found: observed.PowerOff, options: kept, starts: true},
		"leave a crash":              {crash: spec.OffLeave, found: observed.PowerCrashed, options: mended},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, d := singleInstance(t)
			w.converge(edit(s, func(s *spec.Spec) {
				s.Instances[0].OnPoweroff, s.Instances[0].OnCrash = c.off, c.crash
			}))
			d.Power = c.found
			if p := Compute(w.st, w.obs, testTime, c.options); len(p.Operations) > 0 != c.starts || len(p.Errors) > 0 {
				t.Errorf("%+v %+v", p.Operations, p.Errors)
			}
		})
	}
}
