package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A list has a gap when one of its elements could not be created. The gap neither looks like a shift nor hides one.
func TestShortenedListWithAGap(t *testing.T) {
	list := func(words string) *spec.Spec {
		s := fleetSpec(2, many("web", "small", len(strings.Fields(words)))...)
		for i, word := range strings.Fields(words) {
			s.Instances[i].Name = refs.DefaultName(s.Instances[i].Address)
			s.Instances[i].Metadata = map[string]string{"role": fmt.Sprint(word, i)}
		}
		return s
	}
	for after, refused := range map[string]bool{
		"a": false, "a b": false, "a b c": false, "a c d": true, "b c d": true,
	} {
		t.Run(after, func(t *testing.T) {
			before := list("a b c d")
			w := newTestFleet(t, before)
			w.converge(fleetSpec(2, before.Instances[1:]...))
			w.st.Desired = state.NewDesired(before)
			p := w.plan(list(after), plan.Options{})
			if (p.Blocked() != nil) != refused {
				t.Errorf("refused: %v, want %v\n%+v\n%+v", !refused, refused, p.Errors, p.Changes)
			}
		})
	}
}
