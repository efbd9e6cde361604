package finish

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestPlansOfEarlierVersionsStillMatch(t *testing.T) {
	p := &plan.Plan{Operations: []state.Operation{{ID: "2-1", Action: state.Create, To: "host.a"}}}
	saved := digest(p)
	for _, isSame := range []bool{true, false} {
		if HasDigest(state.State{}, p, &plan.Options{}, saved) != isSame {
			t.Errorf("wrong verdict on %+v", p.Operations)
		}
		p.Operations[0].To = "host.b"
	}
}

func TestDigestTellsColdMigrationsApart(t *testing.T) {
	seen := map[string]bool{}
	for _, op := range []state.Operation{{}, {KeepsSource: true}, {Reverts: true}} {
		op.Action, op.Kind = state.Migrate, state.Cold
		seen[digest(&plan.Plan{Operations: []state.Operation{op}})] = true
	}
	if len(seen) != 3 {
		t.Errorf("3 different migrations have %d digests", len(seen))
	}
}
