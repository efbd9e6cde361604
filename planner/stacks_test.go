package planner

import (
	"strings"
	"testing"
)

// Another stack's spec can add instances, but terminates none of the existing ones.
func TestAnotherStackEndsNothing(t *testing.T) {
	s := fleetSpec(2, inst("db", "small"), inst("web", "small"))
	s.Stack = "base"
	w := newTestFleet(t, s)
	w.converge(s)
	other := fleetSpec(2, inst("prometheus", "small"))
	other.Stack = "monitoring"
	m := w.plan(other, Options{}).Blocked()
	if m == nil || m.Code != CodeOtherStack ||
		!strings.HasSuffix(m.Summary, "belongs to stack base: instance.db, instance.web") {
		t.Errorf("%+v", m)
	}
	renamed := *s
	renamed.Stack = "monitoring"
	w.converge(&renamed)
	less := fleetSpec(2, inst("db", "small"))
	less.Stack = "monitoring"
	if p := w.converge(less); p.Summary.Terminate != 1 {
		t.Errorf("%+v", p.Errors)
	}
}
