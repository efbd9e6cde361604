package planner

import (
	"bytes"
	"io"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// A walk over all operations, or a question for the residents of each host, would make every local plan decode them.
func TestAUsualPlanNeedsNothingThatIsReadLazily(t *testing.T) {
	s := benchSpec(30, 6)
	w := newTestFleet(t, s)
	w.convergeInBulk(s)
	var snapshot bytes.Buffer
	if err := state.Snapshot(w.st, &snapshot); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*spec.Spec){
		"none":   func(*spec.Spec) {},
		"stop":   func(s *spec.Spec) { s.Instances[3].State = spec.Stopped },
		"add":    func(s *spec.Spec) { s.Instances = append(s.Instances, inst("one", "small")) },
		"remove": func(s *spec.Spec) { s.Instances = s.Instances[1:] },
		"drain":  func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain },
	} {
		read := func() io.Reader { return bytes.NewReader(snapshot.Bytes()) }
		failIfCalled := func(func()) func() { return func() { t.Fatalf("%s: a table had to be built", name) } }
		lazy := *w
		var err error
		if lazy.st, err = state.RestoredLazily(read(), read, func(a, b func()) { a(); b() }, failIfCalled); err != nil {
			t.Fatal(err)
		}
		got, want := lazy.plan(edit(s, change), Options{}), w.plan(edit(s, change), Options{})
		if got.Digest != want.Digest || len(got.Errors) > 0 || (len(got.Operations) == 0) != (name == "none") {
			t.Errorf("%s: %d operations instead of %d; %v", name, len(got.Operations), len(want.Operations), got.Errors)
		}
	}
}
