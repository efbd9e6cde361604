package planner

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Nobody else gets the device of a kept source, not even while its migration is pending.
func TestKeptSourceHoldsItsHardware(t *testing.T) {
	_, s, _, _ := singleInstance(t)
	w, s := withHardware(t, edit(s, func(s *spec.Spec) {
		s.Hosts, s.Instances[0].Flavor = s.Hosts[:2], "flavor.gpu"
		s.Instances[0].Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour}
	}))
	w.converge(s)
	was, _ := w.st.Instances.Get("instance.a")
	checkRoom := func(when string, unplaced int) {
		t.Helper()
		p := w.plan(edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("b", "gpu")) }), plan.Options{})
		if len(p.Unplaced) != unplaced || len(p.Cancel) > 0 {
			t.Errorf("%s: %s", when, shown(p))
		}
	}
	w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.a", Cold: true}}})
	checkRoom("before the migration", 1)
	w.run()
	checkRoom("after the migration", 1)
	w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskRevert, Instance: "instance.a"}}})
	checkRoom("before the revert", 0)
	w.run()
	checkRoom("after the revert", 0)
	in, _ := w.st.Instances.Get("instance.a")
	if in.Host != was.Host || in.Assignment.String() != was.Assignment.String() {
		t.Errorf("it holds %v on %s", in.Assignment, in.Host)
	}
}
