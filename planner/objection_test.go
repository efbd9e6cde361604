package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestObjectionAgreesWithCommand: a command is advised exactly if it is accepted.
func TestObjectionAgreesWithCommand(t *testing.T) {
	inState := func(power spec.Power) func(*spec.Instance) { return func(in *spec.Instance) { in.State = power } }
	for name, change := range map[string]func(*spec.Instance){
		"running":   inState(spec.Running),
		"stopped":   inState(spec.Stopped),
		"paused":    inState(spec.Paused),
		"suspended": inState(spec.Suspended),
		"locked":    func(in *spec.Instance) { in.Locked = "audit" },
		"protected": func(in *spec.Instance) { in.Lifecycle.PreventDestroy = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, inst("a", "small"))
			w := newTestFleet(t, s)
			w.converge(s)
			w.converge(edit(s, func(s *spec.Spec) { change(&s.Instances[0]) }))
			in, _ := w.st.Instances.Get("instance.a")
			for _, action := range []plan.AskAction{plan.AskReboot, plan.AskRebuild} {
				p := Compute(w.st, w.obs, w.now(), plan.Options{Asks: []plan.Ask{{Action: action, Instance: in.Address}}})
				if objection := Objection(w.st, in, action); (objection != "") != (len(p.Errors) > 0) {
					t.Errorf("%s: the objection is %q, and the errors are %+v", action, objection, p.Errors)
				}
			}
		})
	}
}
