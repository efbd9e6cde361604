package finish

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestDigestTellsColdMigrationsApart(t *testing.T) {
	seen := map[string]bool{}
	for _, op := range []state.Operation{{}, {KeepsSource: true}, {Reverts: true}} {
		op.Action, op.Kind = state.Migrate, state.Cold
		seen[digestOfEffect(state.State{}, &plan.Plan{Operations: []state.Operation{op}}, &plan.Options{})] = true
	}
	if len(seen) != 3 {
		t.Errorf("3 different migrations have %d digests", len(seen))
	}
}
