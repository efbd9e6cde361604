package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// TestFrozenSaysWhatEndsIt: the message says that the running operation will thaw the instance, or a takeover if there
// is none.
func TestFrozenSaysWhatEndsIt(t *testing.T) {
	for _, busy := range []bool{false, true} {
		w, _, in, _ := singleInstance(t)
		if busy {
			w.must(state.Command{Approve: &state.Approve{Stack: "default", Base: w.st.Revision, Request: "stop",
				Operations: []state.Operation{{ID: "9-1", Action: state.Stop, Instance: in.Address, From: in.Host}}}})
			if r := w.start("9-1"); r != nil {
				t.Fatal(r)
			}
			w.obs.Hosts[in.Host].Reachable = false
		}
		w.must(state.Command{Freeze: &state.Freeze{Instance: in.Address, Why: "a call was lost"}})
		p := w.replan()
		i := slices.IndexFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeFrozen })
		if i < 0 {
			t.Fatalf("busy %t: %+v", busy, p.Warnings)
		}
		if detail := strings.Join(p.Warnings[i].Detail, " "); strings.Contains(detail, "novaplan takeover") == busy ||
			!strings.Contains(detail, "`novaplan resolve ") ||
			strings.Contains(detail, "stop continues") != busy ||
			strings.Contains(detail, `mode = "fenced"`) != busy {
			t.Errorf("busy %t: %s", busy, detail)
		}
	}
}
