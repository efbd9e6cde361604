package reconcile

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// Members of an older version would halt at the field, or compute another record.
func TestVariablesNeedTheirLevel(t *testing.T) {
	a := planner.Approval{Provenance: &state.Provenance{Variables: "web\t-var\n"}}
	for level, want := range map[uint32]string{state.LevelRealSize: "", state.LevelDrift: "web\t-var\n"} {
		if got := provenanceOf(state.State{Level: level}, a).Variables; got != want {
			t.Errorf("level %d keeps %q", level, got)
		}
	}
}
