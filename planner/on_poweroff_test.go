package planner

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// An instance's own policy for a guest that powered off overrides the cluster's settings.
func TestWhenAGuestWentOff(t *testing.T) {
	mended, ignored := Options{}, Options{Leave: []string{ReasonFoundStopped, ReasonFoundCrashed}}
	kept := Options{Unasked: true}
	for name, c := range map[string]struct {
		off, crash spec.WhenOff
		found      Power
		options    Options
		starts     bool
	}{
		"nothing said":               {found: PowerOff, options: mended, starts: true},
		"nothing said, ignored":      {found: PowerOff, options: ignored},
		"restart, ignored":           {off: spec.OffRestart, found: PowerOff, options: ignored, starts: true},
		"stop, a controller":         {off: spec.OffStop, found: PowerOff, options: kept},
		"stop, somebody applies":     {off: spec.OffStop, found: PowerOff, options: mended, starts: true},
		"leave, somebody applies":    {off: spec.OffLeave, found: PowerOff, options: mended},
		"leave, but it crashed":      {off: spec.OffLeave, found: PowerCrashed, options: kept, starts: true},
		"leave a crash, powered off": {crash: spec.OffLeave, found: PowerOff, options: kept, starts: true},
		"leave a crash":              {crash: spec.OffLeave, found: PowerCrashed, options: mended},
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
